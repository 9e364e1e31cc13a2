apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: role}
rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: role}
rules: [{apiGroups: [""], resources: [pods], verbs: [get]}, {nonResourceURLs: [/a], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: binding}
roleRef: {kind: Role, name: a}
subjects: [{kind: User, name: a}, {kind: ServiceAccount, name: a}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: binding}
roleRef: {kind: ClusterRole, name: a}
subjects: [{kind: Group, name: a}, {kind: ServiceAccount, name: a, namespace: a}]
---
{apiVersion: authentication.k8s.io/v1, kind: TokenReview, spec: {token: a}}
---
{apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
---
{apiVersion: authorization.k8s.io/v1, kind: SelfSubjectRulesReview, spec: {namespace: compare}}
---
{apiVersion: authorization.k8s.io/v1, kind: SelfSubjectAccessReview, spec: {nonResourceAttributes: {path: /a, verb: get}}}
---
apiVersion: authorization.k8s.io/v1
kind: SubjectAccessReview
spec:
  user: a
  resourceAttributes:
    verb: list
    resource: pods
    fieldSelector: {requirements: [{key: a, operator: In, values: [b]}]}
    labelSelector: {rawSelector: a=b}
---
apiVersion: authorization.k8s.io/v1
kind: LocalSubjectAccessReview
metadata: {namespace: compare}
spec: {groups: [a], resourceAttributes: {namespace: compare, verb: get, resource: pods}}
---
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: request}
spec:
  signerName: example.com/a
  usages: [client auth]
  request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIWE1IOENBUUF3SFRFTU1Bb0dBMVVFQXd3RGQyVmlNUTB3Q3dZRFZRUUtEQVIwWldGdE1Ga3dFd1lIS29aSQp6ajBDQVFZSUtvWkl6ajBEQVFjRFFnQUVRRFk0eWVpSUd5YXVQQjdIZjhxUy9tUi9EN2xrSitGMGI0c1ptZWZNCnVsajJPMCtoYUtmQ096Uy9sNFVMdDlMaUJYM0FtQ3Qza3JXUXdTMXk3N0R1T2FBQU1Bb0dDQ3FHU000OUJBTUMKQTBnQU1FVUNJRjUxRmlyVXpBZzIvblNpcUUxYkxZYXY0cG5Ib0pMMTFzRmQ3TkxQcGxWK0FpRUF2dWtRSFZuQgpyYzFsQ2Q1TnZwUEZOMXdFWWp0WEIwNnV5QjYxMExTMk1IQT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
status: {conditions: [{type: Failed, status: "True"}]}
---
apiVersion: certificates.k8s.io/v1
kind: PodCertificateRequest
metadata: {name: request}
spec:
  signerName: example.com/a
  podName: a
  podUID: a
  serviceAccountName: a
  serviceAccountUID: a
  nodeName: a
  nodeUID: a
  stubPKCS10Request: MH8wMwIBADAAMCowBQYDK2VwAyEA3LT6bQLQRo6oWbvfhiBYauwcviir/vAVb8OgYcu1vRKgADAFBgMrZXADQQBT2a50QnQHZC6Ad7BU3C6exoiRJeEeCapVqJQAzpRXK1pmALorezKAgnK+iePezY+GVYBpGwjEmn0bDlxIdDoH
status: {conditions: [{type: Denied, status: "True", reason: A, message: "", lastTransitionTime: "2030-01-01T00:00:00Z"}]}
---
apiVersion: certificates.k8s.io/v1
kind: ClusterTrustBundle
metadata: {name: "example.com:a:b"}
spec:
  signerName: example.com/a
  trustBundle: |
    -----BEGIN CERTIFICATE-----
    MIIBOjCB7aADAgECAhR5inghDsmDTck87MEu6sRugCbDczAFBgMrZXAwEjEQMA4G
    A1UEAwwHY29tcGFyZTAgFw0yNjEyMjcwNDI0MTlaGA8yMTI2MTIwMzA0MjQxOVow
    EjEQMA4GA1UEAwwHY29tcGFyZTAqMAUGAytlcAMhANy0+m0C0EaOqFm734YgWGrs
    HL4oq/7wFW/DoGHLtb0So1MwUTAdBgNVHQ4EFgQUUZpN27YbvCgyYEmV8hyA5g4B
    GMMwHwYDVR0jBBgwFoAUUZpN27YbvCgyYEmV8hyA5g4BGMMwDwYDVR0TAQH/BAUw
    AwEB/zAFBgMrZXADQQC0D5uDwCdgzfm14oJNxnrFVGyfQK+Q8IcYVS0qm4ONMqvg
    w63vYubpjsgj5OK57nxTXGVfwW5BB5HxtDCphnoJ
    -----END CERTIFICATE-----
