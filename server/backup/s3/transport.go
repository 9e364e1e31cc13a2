package s3

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// placeholderHost is the endpoint that minio-go knows. The transport replaces it in every request.
	placeholderHost = "store.invalid"
	maxAttempts     = 8
	// throttleDelay is added to minio-go's delay before the next attempt, which is less than a second.
	throttleDelay = 5 * time.Second
	// maxPageSize limits one page of a listing, in bytes.
	maxPageSize = 8 << 20
)

// transport sends minio-go's requests to the bucket. minio-go cannot do that itself, because it rejects an endpoint with a
// path and replaces Amazon's host names with those in its own table. The signature covers the address, so the transport
// signs the requests too, and minio-go has no credentials.
type transport struct {
	bucket, region  string
	base            url.URL // of the bucket, with a trailing slash
	credentialsFile string
	client          *http.Client
	stalls          stalls
}

// newBucket returns a bucket whose requests go through t.
func newBucket(t *transport) (*Bucket, error) {
	client, err := minio.NewCore(placeholderHost, &minio.Options{
		Transport:    t,
		Secure:       true,     // or it would prepare uploads for chunked signatures
		Region:       t.region, // or it would ask for the bucket's location, which needs another permission
		BucketLookup: minio.BucketLookupPath,
		MaxRetries:   maxAttempts,
	})
	if err != nil {
		return nil, err
	}
	return &Bucket{name: t.bucket, region: t.region, client: client}, nil
}

// RoundTrip makes one attempt. minio-go repeats the request after any error.
func (t *transport) RoundTrip(original *http.Request) (*http.Response, error) {
	req, err := t.sign(original)
	if err != nil {
		return nil, err
	}
	if err := t.stalls.check(); err != nil {
		return nil, err
	}
	resp, err := t.client.Do(req)
	if err != nil && req.Context().Err() != nil {
		return nil, context.Cause(req.Context())
	}
	if err != nil {
		err = t.explain(err)
	}
	t.stalls.record(err)
	if err != nil {
		return nil, err
	}

	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		sleep.For(req.Context(), throttleDelay)
	case http.StatusOK:
		if err := t.checkSuccess(req, resp); err != nil {
			resp.Body.Close()
			return nil, err
		}
	}
	return resp, nil
}

// sign returns a signed copy of a request, with the bucket's address.
func (t *transport) sign(original *http.Request) (*http.Request, error) {
	id, secret, token, err := credentials(t.credentialsFile)
	if err != nil {
		return nil, errors.New(err.Error()) // not wrapped, or a missing credentials file would look like a missing object
	}
	target := t.base
	target.Path += strings.TrimPrefix(original.URL.Path, "/"+t.bucket+"/")
	target.RawPath = s3utils.EncodePath(target.Path)
	target.RawQuery = original.URL.RawQuery

	req := original.Clone(original.Context())
	req.URL = &target
	req.Host = target.Host
	req.Header.Del("Cookie") // minio-go returns a load balancer's cookies, which that may remove from the signed request
	req = signer.SignV4(*req, id, secret, token, t.region)
	if req.Method == http.MethodPut && req.Body != nil {
		// With this header, a rejected upload fails with the store's error instead of a broken pipe. It is added after
		// signing, because proxies remove it.
		req.Header.Set("Expect", "100-continue")
	}
	return req, nil
}

// explain adds the next step to the error of a connection.
func (t *transport) explain(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		// The whole URL is so long that it would push the cause out of a line of holt status.
		failed.URL = t.base.Scheme + "://" + t.base.Host
	}
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return fmt.Errorf("%w: pass the store's CA certificate with --s3-ca-file", err)
	}
	return fmt.Errorf("%w: check --s3-endpoint and the network", t.withoutEOF(err))
}

// withoutEOF rewords the error of a closed connection, because minio-go discards any message that contains "EOF".
func (t *transport) withoutEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%s disconnected", t.base.Host)
	}
	return err
}

// checkSuccess rejects the responses with the status 200 from which minio-go would return wrong data.
func (t *transport) checkSuccess(req *http.Request, resp *http.Response) error {
	byteRange := req.Header.Get("Range")
	if byteRange != "" && !strings.HasPrefix(byteRange, "bytes=0-") {
		return errNoRanges
	}
	query := req.URL.Query()
	if query.Has("list-type") {
		return t.checkListing(resp, query.Get("continuation-token"))
	}
	return nil
}

// checkListing reads a page of a listing into memory and checks it. minio-go takes any other XML, such as a login page or an
// error, for an empty bucket. It also does not ask again for a page that S3 has cut short.
func (t *transport) checkListing(resp *http.Response, requestedToken string) error {
	document, err := io.ReadAll(io.LimitReader(resp.Body, maxPageSize))
	if err != nil {
		return fmt.Errorf("read the bucket listing (%w): check --s3-endpoint and the network", t.withoutEOF(err))
	}
	resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(document))

	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		IsTruncated           bool
		NextContinuationToken string
	}
	if xml.Unmarshal(document, &page) != nil {
		return fmt.Errorf("cannot parse the bucket listing, which begins with %.60q: check --s3-endpoint", document)
	}
	if page.IsTruncated && page.NextContinuationToken == requestedToken {
		return errors.New("the bucket listing does not advance from one page to the next: check --s3-endpoint")
	}
	return nil
}
