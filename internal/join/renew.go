package join

import (
	"context"
	"net/http"
	"net/url"

	"github.com/holt-project/holt/internal/client"
)

// PathRenewAdmin is for an administrator what PathRenew is for an agent.
const PathRenewAdmin = "/holt/v1/renew/admin"

// Renewal has the certificate that replaces the caller's current one. Its request is a PEM signing request.
type Renewal struct {
	Certificate []byte `json:"certificate"`
}

// Renew returns a certificate for the signing request. It has the same names as the client certificate of c.
func Renew(ctx context.Context, c *client.Client, csr []byte, query url.Values) ([]byte, error) {
	return renew(ctx, c, PathRenew, csr, query)
}

// RenewAdmin is Renew for an administrator's certificate.
func RenewAdmin(ctx context.Context, c *client.Client, csr []byte) ([]byte, error) {
	return renew(ctx, c, PathRenewAdmin, csr, nil)
}

func renew(ctx context.Context, c *client.Client, path string, csr []byte, query url.Values) ([]byte, error) {
	var answer Renewal
	err := c.Do(ctx, client.Request{Method: http.MethodPost, Path: path, Query: query.Encode(), Body: csr,
		ContentType: "application/x-pem-file"}, &answer)
	return answer.Certificate, err
}
