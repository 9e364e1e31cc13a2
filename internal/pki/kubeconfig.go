package pki

import (
	"encoding/base64"
	"fmt"
	"strconv"
)

// Kubeconfig returns the text of a kubeconfig for the identity at the server's URL.
func (id Identity) Kubeconfig(server, user string) []byte {
	// Quote both values, so that YAML reads them as strings whatever they contain.
	server = strconv.Quote(server)
	user = strconv.Quote(user)
	b64 := base64.StdEncoding.EncodeToString
	return fmt.Appendf(nil, `apiVersion: v1
kind: Config
clusters:
- name: holt
  cluster:
    server: %s
    certificate-authority-data: %s
users:
- name: %s
  user:
    client-certificate-data: %s
    client-key-data: %s
contexts:
- name: holt
  context:
    cluster: holt
    user: %s
current-context: holt
`, server, b64(id.AuthorityPEM), user, b64(id.CertPEM), b64(id.KeyPEM), user)
}
