# The namespace owner runs on server-1, and the namespace tenant on agent-1. The user of each name is its admin.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: owner}}
- {apiVersion: v1, kind: Namespace, metadata: {name: tenant}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: robot, namespace: owner}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: robot, namespace: tenant}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: scraper, namespace: tenant}}
- {apiVersion: v1, kind: Secret, metadata: {name: mounted, namespace: owner}}
- {apiVersion: v1, kind: Secret, metadata: {name: mounted, namespace: tenant}}
- {apiVersion: v1, kind: Secret, metadata: {name: unused, namespace: tenant}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: admin, namespace: owner}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin}
  subjects: [{kind: User, name: owner}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: admin, namespace: tenant}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin}
  subjects: [{kind: User, name: tenant}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: edit, namespace: tenant}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
  subjects: [{kind: User, name: editor}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: scraper}
  rules: [{apiGroups: [""], resources: [nodes/metrics, nodes/stats], verbs: ["*"]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: scraper}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: scraper}
  subjects: [{kind: ServiceAccount, name: scraper, namespace: tenant}]
- apiVersion: v1
  kind: Pod
  metadata: {name: owner, namespace: owner, labels: {app: web}}
  spec:
    nodeName: server-1
    serviceAccountName: robot
    containers: [{name: web, image: "holt.local/whoami:1"}]
    volumes: [{name: secret, secret: {secretName: mounted}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: tenant, namespace: tenant, labels: {app: web}, annotations: {word: giant-otter-in-the-holt}}
  spec:
    nodeName: agent-1
    serviceAccountName: robot
    containers: [{name: web, image: "holt.local/whoami:1"}]
    volumes: [{name: secret, secret: {secretName: mounted}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: client, namespace: tenant}
  spec: {nodeName: agent-1, serviceAccountName: robot, containers: [{name: tools, image: "holt.local/toolbox:1", args: [sleep]}]}
- apiVersion: v1
  kind: Pod
  metadata: {name: leaving, namespace: tenant}
  spec: {nodeName: agent-1, serviceAccountName: robot, containers: [{name: tools, image: "holt.local/toolbox:1", args: [sleep]}]}
- apiVersion: v1
  kind: Service
  metadata: {name: web, namespace: owner}
  spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
- apiVersion: v1
  kind: Service
  metadata: {name: web, namespace: tenant}
  spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
