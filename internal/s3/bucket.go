package s3

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// The bounds of a list.
const (
	maxPage   = 8 << 20 // bytes
	maxPages  = 10_000
	maxListed = 100_000
)

// Bucket is one bucket of a store.
type Bucket struct {
	name, region    string
	base            url.URL
	credentialsFile string
	client          *http.Client
}

// Object describes a stored object.
type Object struct {
	Key          string
	Size         int64
	LastModified time.Time
}

// Address returns the s3:// address of a key.
func (b *Bucket) Address(key string) string { return Scheme + b.name + "/" + key }

// Put stores an object of up to 5 GB. The store checks its hash, and keeps all of it or nothing.
func (b *Bucket) Put(ctx context.Context, key string, content io.ReadSeeker) error {
	body, err := b.send(ctx, http.MethodPut, key, nil, content)
	if err != nil {
		return err
	}
	return body.Close()
}

// Get opens an object.
func (b *Bucket) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	return b.send(ctx, http.MethodGet, key, nil, nil)
}

// Delete removes an object.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	body, err := b.send(ctx, http.MethodDelete, key, nil, nil)
	if err != nil {
		return err
	}
	return body.Close()
}

// List returns all objects whose keys begin with prefix.
func (b *Bucket) List(ctx context.Context, prefix string) ([]Object, error) {
	var all []Object
	query := url.Values{"list-type": {"2"}, "prefix": {prefix}}
	for pages := 0; pages < maxPages && len(all) < maxListed; pages++ {
		body, err := b.send(ctx, http.MethodGet, "", query, nil)
		if err != nil {
			return nil, err
		}
		var page struct {
			XMLName               xml.Name `xml:"ListBucketResult"`
			Contents              []Object
			IsTruncated           bool
			NextContinuationToken string
		}
		if err := errors.Join(xml.NewDecoder(io.LimitReader(body, maxPage)).Decode(&page), body.Close()); err != nil {
			return nil, fmt.Errorf("the list of %s cannot be read (%w): check --s3-endpoint", b.Address(prefix), err)
		}
		if all = append(all, page.Contents...); !page.IsTruncated {
			return all, nil
		}
		if page.NextContinuationToken == "" || page.NextContinuationToken == query.Get("continuation-token") {
			break
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
	return nil, fmt.Errorf("the list of %s does not end: name a folder with fewer objects", b.Address(prefix))
}

func (b *Bucket) send(ctx context.Context, method, key string, query url.Values, content io.ReadSeeker) (io.ReadCloser, error) {
	id, secret, token, err := credentials(b.credentialsFile)
	if err != nil {
		return nil, err
	}
	at := b.base
	at.Path += key
	at.RawPath, at.RawQuery = s3utils.EncodePath(at.Path), s3utils.QueryEncode(query)
	req, err := http.NewRequestWithContext(ctx, method, at.String(), nil)
	if err == nil {
		err = setContent(req, content)
	}
	if err != nil {
		return nil, err
	}
	req = signer.SignV4(*req, id, secret, token, b.region)
	if content != nil { // so that a refusal arrives instead of a broken pipe; unsigned, because proxies remove it
		req.Header.Set("Expect", "100-continue")
	}
	resp, err := b.client.Do(req)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return nil, fmt.Errorf("%w: name the store's CA with --s3-ca-file", err)
	} else if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	var refusal struct{ Code, Message string }
	_ = xml.NewDecoder(io.LimitReader(resp.Body, 16<<10)).Decode(&refusal) // without it the status has to do
	return nil, fmt.Errorf("%s %s: the store answers %d %.300q: %s", method, b.Address(key), resp.StatusCode,
		cmp.Or(refusal.Message, refusal.Code, http.StatusText(resp.StatusCode)), advice(resp.StatusCode))
}

// setContent sets the body, which may be nil, and its hashes.
func setContent(req *http.Request, content io.ReadSeeker) (err error) {
	hash := sha256.New()
	if content != nil {
		sum := md5.New() // buckets with Object Lock require it
		if req.ContentLength, err = io.Copy(io.MultiWriter(hash, sum), content); err == nil {
			_, err = content.Seek(0, io.SeekStart)
		}
		req.Body = io.NopCloser(content)
		req.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum.Sum(nil)))
	}
	req.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(hash.Sum(nil)))
	return err
}

func advice(code int) string {
	switch {
	case code == http.StatusUnauthorized, code == http.StatusForbidden:
		return "check the credentials, their rights and this machine's clock"
	case code == http.StatusNotFound:
		return "check the bucket and the name"
	case code <= http.StatusBadRequest:
		return "check --s3-endpoint and --s3-region"
	}
	return "try again later"
}
