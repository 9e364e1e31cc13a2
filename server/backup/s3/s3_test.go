package s3_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/s3/s3test"
)

func list(t *testing.T, c s3.Config) error {
	b, _, err := c.Open("s3://bucket")
	if err == nil {
		_, err = b.List(t.Context(), "")
	}
	return err
}

func TestObjectsWithOddNamesInPages(t *testing.T) {
	for name, path := range map[string]string{"plain endpoint": "", "endpoint with a path": s3test.Path} {
		t.Run(name, func(t *testing.T) {
			config := s3test.New(t).Config
			config.Endpoint += path
			checkObjectsWithOddNames(t, config)
		})
	}
}

func checkObjectsWithOddNames(t *testing.T, config s3.Config) {
	b, folder, err := config.Open("s3://bucket/a b+ü&%?=/")
	testkit.Must(t, err)
	for i := range 6 {
		testkit.Must(t, b.Put(t.Context(), fmt.Sprint(folder, i), io.NewSectionReader(strings.NewReader("content"), 0, 7)))
	}
	testkit.Must(t, b.Delete(t.Context(), folder+"0"))
	objects, err := b.List(t.Context(), folder)
	if err != nil || len(objects) != 5 || objects[4].Size != 7 {
		t.Fatal(objects, err)
	}
	body, _, err := b.Get(t.Context(), objects[4].Key)
	testkit.Must(t, err)
	defer body.Close()
	if got, err := io.ReadAll(body); string(got) != "content" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestCredentials(t *testing.T) {
	c := s3test.New(t).Config
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_SESSION_TOKEN", "token")
	const profiles = "[default]\r\naws_access_key_id = id\r\naws_secret_access_key = secret\r\n[other]\r\naws_access_key_id = no\r\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(profiles)
	testkit.Must(t, err)
	for text, want := range map[string]string{profiles: "<nil>", wide: "<nil>", "": "set AWS_ACCESS_KEY_ID",
		"\ufeffexport AWS_ACCESS_KEY_ID='id'\nAWS_SECRET_ACCESS_KEY=secret": "<nil>",
		"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=wrong":                 "check the credentials"} {
		testkit.Must(t, os.WriteFile(c.CredentialsFile, []byte(text), 0o600))
		if err := list(t, c); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
	c.CredentialsFile = ""
	testkit.Must(t, list(t, c))
}

func TestWrongEndpoints(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL", "")
	t.Setenv("AWS_ENDPOINT_URL_S3", "")
	t.Setenv("AWS_CA_BUNDLE", "")
	c := s3test.New(t).Config
	answering := func(code int, body string) string {
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", "/elsewhere")
			http.Error(w, body, code)
		}))
		t.Cleanup(web.Close)
		return web.URL
	}
	for want, endpoint := range map[string]string{
		"must be a URL of the form": "",
		"the bucket's name":         c.Endpoint + "/bucket",
		"--s3-ca-file":              c.Endpoint,
		"returned 307":              answering(http.StatusTemporaryRedirect, ""),
	} {
		if err := list(t, s3.Config{Endpoint: endpoint, CredentialsFile: c.CredentialsFile}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// twoParts returns the content of an object that is too large for one request.
func twoParts() []byte {
	content := make([]byte, 33<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // it never fails
	return content
}

// watchedContent calls beforeEnd whenever its last byte is about to be read.
type watchedContent struct {
	*bytes.Reader
	beforeEnd func()
}

func (c watchedContent) ReadAt(p []byte, offset int64) (int, error) {
	if offset+int64(len(p)) >= c.Size() {
		c.beforeEnd()
	}
	return c.Reader.ReadAt(p, offset)
}

func putWatched(ctx context.Context, b *s3.Bucket, content []byte, beforeEnd func()) error {
	watched := watchedContent{bytes.NewReader(content), beforeEnd}
	return b.Put(ctx, "large", io.NewSectionReader(watched, 0, watched.Size()))
}

func TestALargeObjectIsUploadedInParts(t *testing.T) {
	store := s3test.New(t)
	store.Config.Endpoint += s3test.Path
	b, _, err := store.Config.Open("s3://bucket")
	testkit.Must(t, err)
	content := twoParts()
	partsBeforeEnd := 0
	testkit.Must(t, putWatched(t.Context(), b, content, func() { partsBeforeEnd = store.UnfinishedParts() }))
	if partsBeforeEnd != 1 {
		t.Errorf("the store had %d parts when the last one was read, want 1", partsBeforeEnd)
	}

	body, _, err := b.Get(t.Context(), "large")
	testkit.Must(t, err)
	defer body.Close()
	if got, err := io.ReadAll(body); !bytes.Equal(got, content) || err != nil {
		t.Errorf("got %d other bytes, %v", len(got), err)
	}
}

func TestAnUnfinishedUploadLeavesNothingBehind(t *testing.T) {
	store := s3test.New(t)
	b, _, err := store.Config.Open("s3://bucket")
	testkit.Must(t, err)
	content := twoParts()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err = putWatched(ctx, b, content, cancel)
	if !errors.Is(err, context.Canceled) || store.UnfinishedParts() > 0 || len(store.Keys()) > 0 {
		t.Errorf("canceled: got %v, %d parts and the objects %q", err, store.UnfinishedParts(), store.Keys())
	}

	err = putWatched(t.Context(), b, content, func() { store.Full.Store(true) })
	if !strings.Contains(fmt.Sprint(err), "the bucket is full") || store.UnfinishedParts() > 0 || len(store.Keys()) > 0 {
		t.Errorf("full: got %v, %d parts and the objects %q", err, store.UnfinishedParts(), store.Keys())
	}
}
