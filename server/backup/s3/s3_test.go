package s3_test

import (
	"fmt"
	"io"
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
	b, folder, err := s3test.New(t).Config.Open("s3://bucket/a b+ü&%?=/")
	testkit.Must(t, err)
	for i := range 6 {
		testkit.Must(t, b.Put(t.Context(), fmt.Sprint(folder, i), strings.NewReader("content")))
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
		"must be a URL of the form":       "",
		"the bucket's name":               c.Endpoint + "/bucket",
		"--s3-ca-file":                    c.Endpoint,
		"returned 307":                    answering(http.StatusTemporaryRedirect, ""),
		"cannot parse the bucket listing": answering(http.StatusOK, "<html></html>"),
		"does not advance":                answering(http.StatusOK, "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"),
	} {
		if err := list(t, s3.Config{Endpoint: endpoint, CredentialsFile: c.CredentialsFile}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
