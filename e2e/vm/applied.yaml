# For holt install --apply. Each object stands before the objects that it needs.
apiVersion: example.com/v1
kind: Widget
metadata: {name: first, namespace: applied}
---
apiVersion: v1
kind: Pod
metadata: {name: first, namespace: applied}
spec:
  containers: [{name: main, image: holt.local/whoami:1}]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
apiVersion: v1
kind: Namespace
metadata: {name: applied}
