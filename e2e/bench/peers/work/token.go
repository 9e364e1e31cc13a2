package work

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
)

const (
	accountText = `{"apiVersion":"v1","kind":"ServiceAccount","metadata":{"name":"writer"}}`
	bindingText = `{"apiVersion":"rbac.authorization.k8s.io/v1","kind":"RoleBinding","metadata":{"name":"writer"},` +
		`"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"ClusterRole","name":"cluster-admin"},` +
		`"subjects":[{"kind":"ServiceAccount","name":"writer","namespace":"%s"}]}`
	tokenRequestText = `{"apiVersion":"authentication.k8s.io/v1","kind":"TokenRequest","spec":{}}`
)

// NewToken creates a service account that may do everything in the namespace, and returns a token for it.
func (c *Client) NewToken(ctx context.Context, namespace string) (string, error) {
	post := func(path, body string) Request {
		return Request{Method: http.MethodPost, Path: path, Type: JSON, Body: []byte(body)}
	}
	accounts := "/api/v1/namespaces/" + namespace + "/serviceaccounts"
	bindings := "/apis/rbac.authorization.k8s.io/v1/namespaces/" + namespace + "/rolebindings"
	for _, r := range []Request{post(accounts, accountText), post(bindings, fmt.Sprintf(bindingText, namespace))} {
		if _, err := c.Do(ctx, r); err != nil {
			return "", err
		}
	}
	body, err := c.Open(ctx, post(accounts+"/writer/token", tokenRequestText))
	if err != nil {
		return "", err
	}
	var answer struct{ Status struct{ Token string } }
	err = json.NewDecoder(body).Decode(&answer)
	return answer.Status.Token, errors.Join(err, body.Close())
}

// WithToken returns a client of the same server that has its own connection, and sends the token instead of a certificate.
// Its caller calls Close.
func (c *Client) WithToken(token string) *Client {
	transport := c.transport.Clone()
	transport.TLSClientConfig.Certificates = nil
	transport.TLSClientConfig.GetClientCertificate = nil
	return &Client{base: c.base, transport: transport, authorization: []string{"Bearer " + token}}
}
