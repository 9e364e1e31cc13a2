package streams

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// options are those of PodLogOptions that a node serves.
type options struct {
	follow, previous, timestamps bool
	since                        time.Time // zero for all
	tail                         int64     // lines; negative for all
	limit                        int64     // bytes; negative for all
	stream                       string    // "stdout" or "stderr"; empty for both
}

// wholeLog holds the options of an empty query.
var wholeLog = options{tail: -1, limit: -1}

// parseOptions reads a query; its errors are BadRequest.
func parseOptions(q url.Values, now time.Time) (options, error) {
	o := wholeLog
	for name, to := range map[string]*bool{"follow": &o.follow, "previous": &o.previous, "timestamps": &o.timestamps} {
		text := q.Get(name)
		if text == "" {
			continue
		}
		value, err := strconv.ParseBool(text)
		if err != nil {
			return o, badRequest("%s=%q: must be true or false", name, text)
		}
		*to = value
	}
	seconds := int64(-1)
	numbers := map[string]struct {
		to      *int64
		minimum int64
	}{
		"tailLines":    {&o.tail, 0},
		"limitBytes":   {&o.limit, 1},
		"sinceSeconds": {&seconds, 1},
	}
	for name, n := range numbers {
		text := q.Get(name)
		if text == "" {
			continue
		}
		value, err := strconv.ParseInt(text, 10, 64)
		if err != nil || value < n.minimum {
			return o, badRequest("%s=%q: must be an integer of at least %d", name, text, n.minimum)
		}
		*n.to = value
	}
	if seconds > 0 {
		o.since = now.Add(-time.Duration(min(seconds, 1<<32)) * time.Second)
	}
	if text := q.Get("sinceTime"); text != "" {
		if seconds > 0 {
			return o, badRequest("sinceSeconds and sinceTime are mutually exclusive")
		}
		var err error
		if o.since, err = time.Parse(time.RFC3339, text); err != nil {
			return o, badRequest("sinceTime=%q: must be an RFC 3339 time", text)
		}
	}
	err := o.selectStream(q.Get("stream"))
	return o, err
}

// selectStream applies the stream parameter.
func (o *options) selectStream(stream string) error {
	switch stream {
	case "", corev1.LogStreamAll:
		return nil
	case corev1.LogStreamStdout, corev1.LogStreamStderr:
		o.stream = strings.ToLower(stream)
	default:
		return badRequest("stream=%q: must be All, Stdout or Stderr", stream)
	}
	if o.tail >= 0 {
		return badRequest("`tailLines` and specific `stream` are mutually exclusive for now")
	}
	return nil
}

func badRequest(format string, args ...any) error {
	return apierrors.NewBadRequest(fmt.Sprintf(format, args...))
}
