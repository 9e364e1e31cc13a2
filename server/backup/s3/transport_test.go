package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

// answer is a store's response. The status 0 is a broken connection.
type answer struct {
	status int
	header http.Header
	body   string
}

// silence stands for a store that accepts the connection and never responds.
var silence = answer{status: -1}

// script stands in for the network. It gives its answers in turn, and repeats the last answer.
type script struct {
	answers  []answer
	requests []string
	// afterRequest may be nil.
	afterRequest func()
	// brokenBy is the error of a broken connection.
	brokenBy error
}

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	a := s.answers[min(len(s.requests), len(s.answers)-1)]
	body := []byte{}
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}
	region := strings.Split(r.Header.Get("Authorization"), "/")[2]
	s.requests = append(s.requests, fmt.Sprintf("%s %s %s %s", r.URL, region, r.Header.Get("X-Amz-Security-Token"), body))
	if s.afterRequest != nil {
		s.afterRequest()
	}
	if a.status == silence.status {
		time.Sleep(stallTimeout)
		return nil, os.ErrDeadlineExceeded
	}
	if a.status == 0 {
		return nil, s.brokenBy
	}
	return &http.Response{StatusCode: a.status, Header: a.header, Body: io.NopCloser(strings.NewReader(a.body))}, nil
}

func scripted(t *testing.T, c Config, answers ...answer) (*Bucket, *script) {
	for name, value := range map[string]string{"ACCESS_KEY_ID": "id", "SECRET_ACCESS_KEY": "secret", "SESSION_TOKEN": "session", "CA_BUNDLE": "",
		"REGION": "", "DEFAULT_REGION": "near", "ENDPOINT_URL": "https://general.test", "ENDPOINT_URL_S3": "https://store.test:443"} {
		t.Setenv("AWS_"+name, value)
	}
	toBucket, err := c.newTransport("bucket")
	testkit.Must(t, err)
	s := &script{answers: answers, brokenBy: io.ErrUnexpectedEOF}
	toBucket.client.Transport = s
	b, err := newBucket(toBucket)
	testkit.Must(t, err)
	return b, s
}

func put(t *testing.T, b *Bucket, key, content string) error {
	return b.Put(t.Context(), key, io.NewSectionReader(strings.NewReader(content), 0, int64(len(content))))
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
		{[]answer{refused(400, "RequestTimeout"), stored}, 2, "<nil>"},
		{[]answer{refused(200, "SlowDown")}, 1, "may not have been stored"},
		{[]answer{{}}, maxAttempts, "key: store.test disconnected: check --s3-endpoint and the network"},
		{[]answer{refused(503, "SlowDown")}, maxAttempts, "try again later"},
		{[]answer{refused(403, "AccessDenied")}, 1, "check the credentials"},
		{[]answer{refused(400, "ExpiredToken")}, maxAttempts, "AWS_SESSION_TOKEN"},
		{[]answer{{200, nil, "<html>Log in</html>"}}, 1, "check --s3-endpoint"},
		{[]answer{{301, http.Header{"X-Amz-Bucket-Region": {"far"}}, ""}}, 1, `the region "far"`},
		{[]answer{{400, nil, "<Error><Region>far</Region></Error>"}}, 1, `the region "far"`},
	} {
		b, s := scripted(t, Config{}, c.answers...)
		synctest.Test(t, func(t *testing.T) {
			err := put(t, b, "key", "content")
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
		"https://s3.new-1.amazonaws.com/bucket/a%20b new-1 session x":  {Endpoint: "https://s3.new-1.amazonaws.com"},
	} {
		b, s := scripted(t, c, stored)
		if err := put(t, b, "a b", "x"); err != nil || s.requests[0] != want {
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

func TestThrottlingIsWaitedOutButABrokenConnectionIsNot(t *testing.T) {
	for _, c := range []struct {
		failure     answer
		least, most time.Duration
	}{
		{refused(503, "SlowDown"), 40 * time.Second, time.Minute},
		{refused(429, ""), 40 * time.Second, time.Minute},
		{answer{}, 0, 7 * time.Second},
	} {
		b, _ := scripted(t, Config{}, c.failure)
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := put(t, b, "key", "content")
			if took := time.Since(start); err == nil || took < c.least || took > c.most {
				t.Errorf("%v: got %v after %s", c.failure, err, took)
			}
		})
	}
}

func TestASilentStoreGetsOneMoreAttempt(t *testing.T) {
	b, s := scripted(t, Config{}, silence, stored, silence, silence, stored)
	synctest.Test(t, func(t *testing.T) {
		testkit.Must(t, put(t, b, "key", "content"))
		if err := put(t, b, "key", "content"); !errors.Is(err, os.ErrDeadlineExceeded) || len(s.requests) != 4 {
			t.Errorf("got %v after %d requests", err, len(s.requests))
		}
		time.Sleep(stallPause)
		testkit.Must(t, put(t, b, "key", "content"))
	})
}

func TestAnInterruptionDoesNotBlameTheStore(t *testing.T) {
	b, s := scripted(t, Config{}, answer{})
	interrupted := fmt.Errorf("interrupt signal received: %w", context.Canceled)
	ctx, cancel := context.WithCancelCause(t.Context())
	s.afterRequest = func() { cancel(interrupted) }
	s.brokenBy = interrupted
	_, _, err := b.Get(ctx, "key")
	if !errors.Is(err, interrupted) || strings.Contains(err.Error(), "--s3-endpoint") {
		t.Errorf("got %v", err)
	}
}

func TestOnlyTheStoreCanSayThatAnObjectIsMissing(t *testing.T) {
	for _, c := range []struct {
		answer               answer
		isMissing, isDeleted bool
	}{
		{refused(404, "NoSuchKey"), true, true},
		{refused(404, "NoSuchBucket"), false, false},
		{answer{404, nil, "404 page not found"}, false, false},
		{answer{200, nil, ""}, false, true},
		{refused(200, "AccessDenied"), false, false},
	} {
		b, _ := scripted(t, Config{}, c.answer)
		_, _, getErr := b.Get(t.Context(), "key")
		deleteErr := b.Delete(t.Context(), "key")
		if errors.Is(getErr, fs.ErrNotExist) != c.isMissing || (deleteErr == nil) != c.isDeleted {
			t.Errorf("%v: got %v and %v", c.answer, getErr, deleteErr)
		}
	}
}

func TestAStoreThatIgnoresRanges(t *testing.T) {
	header := http.Header{"Content-Length": {"4"}, "Last-Modified": {"Fri, 02 Jan 2026 03:04:05 GMT"}}
	for _, c := range []struct {
		offset, length int64
		want           error
	}{{0, 4, nil}, {0, 3, errNoRanges}, {1, 9, errNoRanges}} {
		b, _ := scripted(t, Config{}, answer{200, header, "0123"})
		synctest.Test(t, func(t *testing.T) {
			content, _, err := b.GetRange(t.Context(), "key", c.offset, c.length)
			if err == nil {
				err = content.Close()
			}
			if !errors.Is(err, c.want) {
				t.Errorf("%+v: got %v", c, err)
			}
		})
	}
}

func TestWrongListings(t *testing.T) {
	const truncated = "<ListBucketResult><IsTruncated>true</IsTruncated>"
	for document, want := range map[string]string{
		"<html></html>":                        "cannot parse the bucket listing",
		"<Error><Code>SlowDown</Code></Error>": "SlowDown",
		truncated + "</ListBucketResult>":      "does not advance",
		truncated + "<NextContinuationToken>a</NextContinuationToken></ListBucketResult>": "does not advance",
	} {
		b, _ := scripted(t, Config{}, answer{200, nil, document})
		synctest.Test(t, func(t *testing.T) {
			if _, err := b.List(t.Context(), ""); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: got %v, want %s", document, err, want)
			}
		})
	}
}

func TestAnInterruptedListingIsNotComplete(t *testing.T) {
	const page = "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>a</NextContinuationToken></ListBucketResult>"
	b, s := scripted(t, Config{}, answer{200, nil, page})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.afterRequest = cancel
	if got, err := b.List(ctx, ""); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, %v", got, err)
	}
}
