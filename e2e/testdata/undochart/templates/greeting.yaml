# Version 1 is not the stored one, so Helm's requests and field managers go through the operator's conversion webhook.
apiVersion: example.com/v1
kind: Greeting
metadata: {name: readers}
spec: {to: readers of version {{ .Values.version }}}
