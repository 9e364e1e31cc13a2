package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	// Scheme begins the address of an object or directory: s3://BUCKET/KEY.
	Scheme = "s3://"
	// stallTimeout is how long a connection may be silent. requestTimeout bounds a whole transfer: 2 GiB at 500 kbit/s.
	stallTimeout   = time.Minute
	requestTimeout = 10 * time.Hour
)

// Config says how to reach a store. The usual AWS_ variables stand in for empty fields.
type Config struct {
	Endpoint, Region        string
	CredentialsFile, CAFile string
	// VirtualHost puts the bucket into the host name instead of the path.
	VirtualHost bool
}

// Open returns the bucket and the key of an address. It sends no request.
func (c Config) Open(address string) (b *Bucket, key string, err error) {
	rest, ok := strings.CutPrefix(address, Scheme)
	name, key, _ := strings.Cut(rest, "/")
	if !ok || s3utils.CheckValidBucketName(name) != nil {
		return nil, "", errors.New("an S3 address must have the form s3://BUCKET/NAME, with a valid bucket name")
	}
	segments := "/" + key + "/"
	if strings.Contains(segments, "/../") || strings.Contains(segments, "/./") { // proxies and some stores resolve them
		return nil, "", errors.New("an S3 address must not contain . or .. segments: use the full path")
	}
	t, err := c.newTransport(name)
	if err != nil {
		return nil, "", err
	}
	b, err = newBucket(t)
	return b, key, err
}

// newTransport returns the transport to the bucket with this name.
func (c Config) newTransport(name string) (*transport, error) {
	base, err := url.Parse(cmp.Or(c.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")))
	if err != nil || !isEndpoint(base) {
		return nil, errors.New("--s3-endpoint or AWS_ENDPOINT_URL must be a URL of the form https://HOST[:PORT][/PATH]")
	}
	root := strings.TrimSuffix(path.Clean("/"+base.Path), "/") + "/"
	if root == "/"+name+"/" { // some consoles show this URL, with which the bucket's name would become a directory
		return nil, errors.New("--s3-endpoint or AWS_ENDPOINT_URL must not end with the bucket's name: remove the name from the URL")
	}
	// A proxy may drop the default port from the host, which is signed.
	defaultPorts := map[string]string{"http": ":80", "https": ":443"}
	base.Host = strings.TrimSuffix(base.Host, defaultPorts[base.Scheme])

	t := &transport{
		bucket:          name,
		credentialsFile: c.CredentialsFile,
		region:          cmp.Or(c.Region, os.Getenv("AWS_REGION"), s3utils.GetRegionFromURL(*base), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1"),
		base:            url.URL{Scheme: base.Scheme, Host: base.Host, Path: root + name + "/"},
	}
	if c.VirtualHost {
		t.base.Host = name + "." + base.Host
		t.base.Path = root
	}
	t.client, err = newClient(cmp.Or(c.CAFile, os.Getenv("AWS_CA_BUNDLE")))
	if err != nil {
		return nil, err
	}
	return t, nil
}

func isEndpoint(u *url.URL) bool {
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && u.User == nil && u.RawQuery == ""
}

func newClient(caFile string) (*http.Client, error) {
	connections := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dial,
		DisableKeepAlives:     true,
		DisableCompression:    true,
		ExpectContinueTimeout: time.Second,
	}
	if caFile != "" {
		text, err := readText(caFile)
		if err != nil {
			return nil, fmt.Errorf("--s3-ca-file: %w", err)
		}
		connections.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !connections.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--s3-ca-file: %s contains no PEM certificate", caFile)
		}
	}
	return &http.Client{Transport: connections, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}, nil
}

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: stallTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return stallConn{conn}, nil
}

// stallConn fails when no byte has moved in either direction for a while.
type stallConn struct{ net.Conn }

func (c stallConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // Read reports a closed connection
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // Write reports a closed connection
	return c.Conn.Write(p)
}

// readText reads a small file in UTF-8 or UTF-16.
func readText(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(transform.NewReader(io.LimitReader(f, 4<<20), unicode.BOMOverride(transform.Nop)))
}

// credentials reads the environment, or else a file of NAME=VALUE lines. If the file has profiles, it uses [default].
func credentials(path string) (id, secret, token string, err error) {
	lookUp := os.Getenv
	source := "the environment, or in a file passed with --s3-credentials-file"
	if path != "" {
		text, err := readText(path)
		if err != nil {
			return "", "", "", fmt.Errorf("--s3-credentials-file: %w", err)
		}
		values := map[string]string{}
		profile := "[default]"
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			if strings.HasPrefix(line, "[") {
				profile = line
			} else if name, value, ok := strings.Cut(strings.TrimPrefix(line, "export "), "="); ok && profile == "[default]" {
				values[strings.ToUpper(strings.TrimSpace(name))] = strings.Trim(value, " \t\"'")
			}
		}
		lookUp = func(name string) string { return values[name] }
		source = path
	}
	id = lookUp("AWS_ACCESS_KEY_ID")
	secret = lookUp("AWS_SECRET_ACCESS_KEY")
	if id == "" || secret == "" {
		return "", "", "", fmt.Errorf("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in %s", source)
	}
	return id, secret, lookUp("AWS_SESSION_TOKEN"), nil
}
