apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ledgers.hooks.example.org}
spec:
  group: hooks.example.org
  scope: Namespaced
  names: {plural: ledgers, kind: Ledger}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
