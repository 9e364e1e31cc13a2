package s3

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Limits on the result of List. A restic repository has one object for about 16 MiB of data.
const (
	maxPages  = 10_000
	maxListed = 1_000_000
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

// Get opens an object. size is zero if the store does not report it. If the object is missing, the error matches
// fs.ErrNotExist.
func (b *Bucket) Get(ctx context.Context, key string) (content io.ReadCloser, size int64, err error) {
	err = b.do(ctx, request{method: http.MethodGet, key: key}, func(resp *http.Response) error {
		content = resp.Body
		size = max(0, resp.ContentLength)
		return nil
	})
	return content, size, err
}

// GetRange is like Get for length bytes from offset on. size is less than length if the object ends before that.
func (b *Bucket) GetRange(ctx context.Context, key string, offset, length int64) (content io.ReadCloser, size int64, err error) {
	byteRange := fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)
	err = b.do(ctx, request{method: http.MethodGet, key: key, byteRange: byteRange}, func(resp *http.Response) error {
		isWholeObject := resp.StatusCode != http.StatusPartialContent
		if resp.ContentLength < 0 || isWholeObject && (offset > 0 || resp.ContentLength > length) {
			return errors.Join(errors.New("the store does not support range requests: check --s3-endpoint"), resp.Body.Close())
		}
		content = resp.Body
		size = resp.ContentLength
		return nil
	})
	if errors.Is(err, errPastTheEnd) {
		return http.NoBody, 0, nil
	}
	return content, size, err
}

// Size returns the size of an object. If the object is missing, the error matches fs.ErrNotExist.
func (b *Bucket) Size(ctx context.Context, key string) (int64, error) {
	objects, err := b.List(ctx, key) // the answer to HEAD would not tell a missing object from a missing bucket
	if err != nil {
		return 0, err
	}
	at := slices.IndexFunc(objects, func(o Object) bool { return o.Key == key })
	if at < 0 {
		return 0, fmt.Errorf("%s: %w", b.Address(key), fs.ErrNotExist)
	}
	return objects[at].Size, nil
}

// Delete removes an object. It is no error if the object is missing.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	err := b.do(ctx, request{method: http.MethodDelete, key: key}, func(resp *http.Response) error {
		_, err := readDocument(resp)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) { // S3 itself answers with 204, but other stores do not
		return nil
	}
	return err
}

// List returns all objects whose keys begin with prefix.
func (b *Bucket) List(ctx context.Context, prefix string) ([]Object, error) {
	all, err := b.list(ctx, prefix, url.Values{})
	return all.Contents, err
}

// Files returns the objects that are directly in dir, which is empty or ends with a slash.
func (b *Bucket) Files(ctx context.Context, dir string) ([]Object, error) {
	all, err := b.list(ctx, dir, url.Values{"delimiter": {"/"}})
	return all.Contents, err
}

// Directories returns the names of the directories that are directly in dir, which is empty or ends with a slash.
func (b *Bucket) Directories(ctx context.Context, dir string) ([]string, error) {
	all, err := b.list(ctx, dir, url.Values{"delimiter": {"/"}})
	var names []string
	for _, common := range all.CommonPrefixes {
		name := strings.TrimPrefix(common.Prefix, dir)
		names = append(names, strings.TrimSuffix(name, "/"))
	}
	return names, err
}

// list returns the entries of all pages of a listing.
func (b *Bucket) list(ctx context.Context, prefix string, query url.Values) (all page, err error) {
	query.Set("list-type", "2")
	query.Set("prefix", prefix)
	query.Set("encoding-type", "url") // XML cannot carry every key
	for pages := 0; pages < maxPages && len(all.Contents)+len(all.CommonPrefixes) < maxListed; pages++ {
		var p page
		if err := b.do(ctx, request{method: http.MethodGet, query: query}, p.read); err != nil {
			return page{}, err
		}
		all.Contents = append(all.Contents, p.Contents...)
		all.CommonPrefixes = append(all.CommonPrefixes, p.CommonPrefixes...)
		if !p.IsTruncated {
			return all, nil
		}
		if p.NextContinuationToken == "" || p.NextContinuationToken == query.Get("continuation-token") {
			break
		}
		query.Set("continuation-token", p.NextContinuationToken)
	}
	return page{}, fmt.Errorf("the listing of %s is too long, or does not advance from one page to the next: use a directory with fewer objects", b.Address(prefix))
}

// page is an answer of ListObjectsV2.
type page struct {
	XMLName                             xml.Name `xml:"ListBucketResult"`
	Contents                            []Object
	CommonPrefixes                      []struct{ Prefix string }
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
	for i, common := range p.CommonPrefixes {
		prefix, err := url.QueryUnescape(common.Prefix)
		if err != nil {
			return err
		}
		p.CommonPrefixes[i].Prefix = prefix
	}
	return nil
}
