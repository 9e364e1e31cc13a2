package s3

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

// answer is a store's response. The status 0 is a broken connection.
type answer struct {
	status int
	header http.Header
	body   string
}

// script stands in for the network. It gives its answers in turn, and repeats the last answer.
type script struct {
	answers  []answer
	requests []string
}

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	a := s.answers[min(len(s.requests), len(s.answers)-1)]
	body := []byte{}
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}
	region := strings.Split(r.Header.Get("Authorization"), "/")[2]
	s.requests = append(s.requests, fmt.Sprintf("%s %s %s %s", r.URL, region, r.Header.Get("X-Amz-Security-Token"), body))
	if a.status == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return &http.Response{StatusCode: a.status, Header: a.header, Body: io.NopCloser(strings.NewReader(a.body))}, nil
}

func scripted(t *testing.T, c Config, answers ...answer) (*Bucket, *script) {
	for name, value := range map[string]string{"ACCESS_KEY_ID": "id", "SECRET_ACCESS_KEY": "secret", "SESSION_TOKEN": "session", "CA_BUNDLE": "",
		"REGION": "", "DEFAULT_REGION": "near", "ENDPOINT_URL": "https://general.test", "ENDPOINT_URL_S3": "https://store.test:443"} {
		t.Setenv("AWS_"+name, value)
	}
	b, _, err := c.Open("s3://bucket")
	if err != nil {
		t.Fatal(err)
	}
	s := &script{answers: answers}
	b.client.Transport = s
	return b, s
}

var stored = answer{200, http.Header{"Etag": {`"1"`}}, ""}

func refused(status int, code string) answer {
	return answer{status, nil, "<Error><Code>" + code + "</Code></Error>"}
}

func TestAnswersToAnUpload(t *testing.T) {
	for _, c := range []struct {
		answers  []answer
		requests int
		want     string
	}{
		{[]answer{refused(500, "InternalError"), {}, refused(429, ""), stored}, 4, "<nil>"},
		{[]answer{refused(400, "RequestTimeout"), refused(200, "SlowDown"), stored}, 3, "<nil>"},
		{[]answer{refused(503, "SlowDown")}, 4, "try again later"},
		{[]answer{refused(403, "AccessDenied")}, 1, "check the credentials"},
		{[]answer{refused(400, "ExpiredToken")}, 1, "AWS_SESSION_TOKEN"},
		{[]answer{{200, nil, "<html>Log in</html>"}}, 1, "check --s3-endpoint"},
		{[]answer{{301, http.Header{"X-Amz-Bucket-Region": {"far"}}, ""}}, 1, `the region "far"`},
		{[]answer{{400, nil, "<Error><Region>far</Region></Error>"}}, 1, `the region "far"`},
	} {
		b, s := scripted(t, Config{}, c.answers...)
		synctest.Test(t, func(t *testing.T) {
			err := b.Put(t.Context(), "key", strings.NewReader("content"))
			if !strings.Contains(fmt.Sprint(err), c.want) || len(s.requests) != c.requests || !strings.HasSuffix(s.requests[c.requests-1], " content") {
				t.Errorf("%v: got %v after %q", c.answers, err, s.requests)
			}
		})
	}
}

func TestAddressing(t *testing.T) {
	for want, c := range map[string]Config{
		"https://store.test/bucket/a%20b near session x":               {},
		"http://bucket.other.test:9000/a%20b far session x":            {Endpoint: "http://other.test:9000/", Region: "far", VirtualHost: true},
		"https://other.test/storage/v1/s3/bucket/a%20b near session x": {Endpoint: "https://other.test/storage/v1/s3/"},
		"https://bucket.other.test/s3/a%20b near session x":            {Endpoint: "https://other.test/s3", VirtualHost: true},
	} {
		b, s := scripted(t, c, stored)
		if err := b.Put(t.Context(), "a b", strings.NewReader("x")); err != nil || s.requests[0] != want {
			t.Errorf("got %q, %v; want %s", s.requests, err, want)
		}
	}
	if _, _, err := (Config{}).Open("s3://bucket/../other/key"); err == nil {
		t.Error("a key that a proxy would move to another bucket is accepted")
	}
}

func TestListDecodesKeysAndRepeatsATornPage(t *testing.T) {
	const page = "<ListBucketResult><EncodingType>url</EncodingType><Contents><Key>a+b%2B%01</Key></Contents>"
	b, s := scripted(t, Config{}, answer{200, nil, page}, answer{200, nil, page + "</ListBucketResult>"})
	synctest.Test(t, func(t *testing.T) {
		got, err := b.List(t.Context(), "")
		if err != nil || len(got) != 1 || got[0].Key != "a b+\x01" || !strings.Contains(s.requests[0], "encoding-type=url") {
			t.Errorf("got %v, %v after %q", got, err, s.requests)
		}
	})
}
