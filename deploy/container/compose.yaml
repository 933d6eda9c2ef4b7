# Three nodes on one machine, for development. They have no TLS: every container in their network can read and change everything.
# See docs/operating/kubernetes.md.
name: tikvactors

x-node: &node
  image: tikvactors:dev
  pull_policy: never
  command: [server, --allow-plaintext, --set, tikv.management.host=0.0.0.0]
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 1g
  ulimits:
    nofile: 524288
  restart: unless-stopped
  stop_grace_period: 40s

x-environment: &environment
  TKV_JOIN: tkv1:2551,tkv2:2551,tkv3:2551
  TKV_ENDPOINT: tkv1:2379,tkv2:2379,tkv3:2379

services:
  tkv1:
    <<: *node
    environment: { <<: *environment, TKV_HOST: tkv1 }
    volumes: ["data1:/var/lib/tikv"]
    # The console.
    ports: ["127.0.0.1:8558:8558"]
  tkv2:
    <<: *node
    environment: { <<: *environment, TKV_HOST: tkv2 }
    volumes: ["data2:/var/lib/tikv"]
  tkv3:
    <<: *node
    environment: { <<: *environment, TKV_HOST: tkv3 }
    volumes: ["data3:/var/lib/tikv"]

volumes:
  data1:
  data2:
  data3:
