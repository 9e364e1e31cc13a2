package s3

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

// Limits on the result of List.
const (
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

// Put stores an object of up to 5 GiB. The store checks its hash, and keeps all of it or nothing.
func (b *Bucket) Put(ctx context.Context, key string, content io.ReaderAt) error {
	body, err := newPayload(content)
	if err != nil {
		return err
	}
	return b.do(ctx, request{method: http.MethodPut, key: key, body: body}, func(resp *http.Response) error {
		if _, err := readDocument(resp); err != nil {
			return err
		}
		if resp.Header.Get("ETag") == "" { // a web server may answer everything with 200
			return errors.New("the response has no ETag, so the object may not have been stored: check --s3-endpoint")
		}
		return nil
	})
}

// Get opens an object. size is zero if the store does not report it.
func (b *Bucket) Get(ctx context.Context, key string) (content io.ReadCloser, size int64, err error) {
	err = b.do(ctx, request{method: http.MethodGet, key: key}, func(resp *http.Response) error {
		content = resp.Body
		size = max(0, resp.ContentLength)
		return nil
	})
	return content, size, err
}

// Delete removes an object.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	return b.do(ctx, request{method: http.MethodDelete, key: key}, func(resp *http.Response) error {
		_, err := readDocument(resp)
		return err
	})
}

// List returns all objects whose keys begin with prefix.
func (b *Bucket) List(ctx context.Context, prefix string) ([]Object, error) {
	var all []Object
	query := url.Values{"list-type": {"2"}, "prefix": {prefix}, "encoding-type": {"url"}} // XML cannot carry every key
	for pages := 0; pages < maxPages && len(all) < maxListed; pages++ {
		var p page
		if err := b.do(ctx, request{method: http.MethodGet, query: query}, p.read); err != nil {
			return nil, err
		}
		all = append(all, p.Contents...)
		if !p.IsTruncated {
			return all, nil
		}
		if p.NextContinuationToken == "" || p.NextContinuationToken == query.Get("continuation-token") {
			break
		}
		query.Set("continuation-token", p.NextContinuationToken)
	}
	return nil, fmt.Errorf("the listing of %s is too long, or does not advance from one page to the next: use a directory with fewer objects", b.Address(prefix))
}

// page is an answer of ListObjectsV2.
type page struct {
	XMLName                             xml.Name `xml:"ListBucketResult"`
	Contents                            []Object
	IsTruncated                         bool
	EncodingType, NextContinuationToken string
}

func (p *page) read(resp *http.Response) error {
	document, err := readDocument(resp)
	if err != nil {
		return err
	}
	*p = page{}
	err = xml.Unmarshal(document, p)
	if err == nil && p.EncodingType == "url" {
		err = p.unescapeKeys()
	}
	if errors.As(err, new(*xml.SyntaxError)) { // S3 may cut a page short after the status 200
		err = transient{err}
	}
	if err != nil {
		return fmt.Errorf("cannot parse the bucket listing (%w): check --s3-endpoint", err)
	}
	return nil
}

func (p *page) unescapeKeys() error {
	for i, object := range p.Contents {
		key, err := url.QueryUnescape(object.Key)
		if err != nil {
			return err
		}
		p.Contents[i].Key = key
	}
	return nil
}
