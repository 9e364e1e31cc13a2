package join

import (
	"context"
	"net/http"
	"net/url"

	"github.com/holt-project/holt/internal/client"
)

// Renewal has the certificate that replaces the caller's current one. Its request is a PEM signing request.
type Renewal struct {
	Certificate []byte `json:"certificate"`
}

// Renew returns a certificate for the signing request, with the names of the certificate that c shows.
func Renew(ctx context.Context, c *client.Client, csr []byte, query url.Values) ([]byte, error) {
	var answer Renewal
	err := c.Do(ctx, client.Request{Method: http.MethodPost, Path: PathRenew, Query: query.Encode(), Body: csr,
		ContentType: "application/x-pem-file"}, &answer)
	return answer.Certificate, err
}
