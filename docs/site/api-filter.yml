# Leaves out the members that every type inherits.
apiRules:
  - exclude:
      uidRegex: ^System\.(Object|ValueType|Exception)$
      type: Type
