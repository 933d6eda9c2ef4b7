- name: Documentation
  href: ../
  topicHref: ../README.md
- name: .NET API
  href: ../../artifacts/docs/api/
  topicUid: TiKvActors.Client
