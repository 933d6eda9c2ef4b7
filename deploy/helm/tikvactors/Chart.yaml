apiVersion: v2
name: tikvactors
description: A cluster of TiKvActors, a distributed transactional key-value store
type: application
kubeVersion: ">=1.27.0-0"
# A release replaces both by the version in Directory.Build.props.
version: 0.0.0-dev
appVersion: dev
