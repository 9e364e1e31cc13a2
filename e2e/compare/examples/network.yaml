apiVersion: v1
kind: Service
metadata: {name: inside}
spec:
  selector: {app: a}
  ports: [{name: http, port: 80, targetPort: http}, {name: other, port: 2, protocol: UDP}]
---
apiVersion: v1
kind: Service
metadata: {name: headless}
spec: {clusterIP: None, selector: {app: a}}
---
apiVersion: v1
kind: Service
metadata: {name: external}
spec: {type: ExternalName, externalName: example.com, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: balancer}
spec:
  type: LoadBalancer
  loadBalancerClass: example.com/a
  externalTrafficPolicy: Local
  healthCheckNodePort: 30001
  clusterIP: 10.96.0.77
  clusterIPs: [10.96.0.77]
  ipFamilies: [IPv4]
  loadBalancerSourceRanges: [10.0.0.0/8]
  sessionAffinity: ClientIP
  sessionAffinityConfig: {clientIP: {timeoutSeconds: 60}}
  ports: [{port: 80, nodePort: 30002}]
status: {loadBalancer: {ingress: [{ip: 10.0.0.1, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}, {hostname: example.com}]}}
---
apiVersion: v1
kind: Endpoints
metadata: {name: endpoints}
subsets:
- addresses: [{ip: 10.0.0.1, hostname: a, nodeName: a}]
  notReadyAddresses: [{ip: 10.0.0.2}]
  ports: [{name: a, port: 80}, {name: other, port: 81}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: slice}
addressType: IPv4
endpoints: [{addresses: [10.0.0.1], hints: {forZones: [{name: a}], forNodes: [{name: a}]}}]
ports: [{name: a, port: 80}, {name: other, port: 81}]
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: names}, addressType: FQDN, endpoints: [{addresses: [a.example.com]}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: ingress}
spec:
  ingressClassName: a
  defaultBackend: {resource: {apiGroup: example.com, kind: A, name: a}}
  tls: [{hosts: [a.example.com], secretName: a}]
  rules:
  - host: a.example.com
    http:
      paths:
      - {path: /a, pathType: Prefix, backend: {service: {name: a, port: {name: http}}}}
      - {path: /b, pathType: ImplementationSpecific, backend: {service: {name: a, port: {number: 80}}}}
status: {loadBalancer: {ingress: [{ip: 10.0.0.1}, {hostname: example.com}]}}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: class}
spec: {controller: example.com/a, parameters: {apiGroup: example.com, kind: A, name: a, scope: Namespace, namespace: a}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: policy}
spec:
  podSelector: {matchLabels: {app: a}}
  policyTypes: [Ingress, Egress]
  ingress: [{ports: [{port: 80, endPort: 90}], from: [{podSelector: {}, namespaceSelector: {matchLabels: {a: b}}}]}]
  egress: [{ports: [{port: dns, protocol: UDP}], to: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}]}]
---
apiVersion: networking.k8s.io/v1
kind: IPAddress
metadata: {name: 10.200.0.1}
spec: {parentRef: {group: example.com, resource: widgets, namespace: a, name: a}}
---
apiVersion: networking.k8s.io/v1
kind: ServiceCIDR
metadata: {name: more}
spec: {cidrs: [10.112.0.0/24]}
status: {conditions: [{type: Ready, status: "True", reason: A, message: "", lastTransitionTime: "2030-01-01T00:00:00Z"}]}
