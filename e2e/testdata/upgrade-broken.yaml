# The problem for which TestUpgradeCommand gets an alert: no node has this label.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: homeless
spec:
  selector:
    matchLabels: {app: homeless}
  template:
    metadata:
      labels: {app: homeless}
    spec:
      nodeSelector: {disk: none}
      containers:
      - name: whoami
        image: holt.local/whoami:1
