package api

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// response is a handler's result before it is encoded: exactly one of object, list and value is set.
type response struct {
	code int
	// object is an object of the request's kind, whose encodings are cached.
	object *fsm.Object
	// list is a list of such objects.
	list *listing
	// value is anything else: a Status, a Scale.
	value runtime.Object
}

type listing struct {
	meta  metav1.ListMeta
	items []*fsm.Object
}

// gzipThreshold is the size in bytes above which compression is worthwhile, as in Kubernetes.
const gzipThreshold = 128 << 10

// listGVK is the type of the list of a kind.
func listGVK(k *kinds.Kind) schema.GroupVersionKind {
	if k.Custom != nil {
		return k.GVK.GroupVersion().WithKind(k.Custom.ListKind)
	}
	return k.GVK.GroupVersion().WithKind(k.GVK.Kind + "List")
}

// responder sends results and errors in the form that the client asked for.
type responder struct {
	log     *slog.Logger
	now     func() time.Time
	timeout requestTimeout // of conversions
}

// send encodes and writes res. An error before the response begins is sent as a Status. A failed write is ignored, because
// the client is gone.
func (o *responder) send(w http.ResponseWriter, r *request, res response) {
	a, err := negotiate(r.http.Header.Get("Accept"), res.list != nil, false)
	if err != nil {
		o.fail(w, r.http, err)
		return
	}
	res, err = o.convert(r, res)
	if err != nil {
		o.fail(w, r.http, err)
		return
	}

	indent := a.format == formatJSON && pretty(r.http)
	plainJSON := a.format == formatJSON && a.shape == shapeObject && !indent
	stream := plainJSON && res.list != nil && res.list.large()
	var segments [][]byte
	if !stream {
		segments, err = o.encode(r, res, a)
		if err != nil {
			o.fail(w, r.http, err)
			return
		}
	}

	warnDeprecated(w, r.kind)
	for _, text := range r.warnings {
		w.Header().Add("Warning", warning(text))
	}
	w.Header().Set("Content-Type", a.contentType(false))
	switch {
	case stream:
		o.streamList(w, r, res.list)
	case indent:
		// JSON that cannot be indented is sent as it is.
		write(w, r.http, res.code, [][]byte{indented(join(segments))})
	default:
		write(w, r.http, res.code, segments)
	}
}

func (o *responder) encode(r *request, res response, a accepted) (_ [][]byte, err error) {
	kind := r.kind
	if v, ok := res.value.(fsm.Value); ok && a.shape == shapeTable && r.sub != nil && r.sub.Row != nil {
		kind = &kinds.Kind{Columns: r.sub.Columns, Row: r.sub.Row}
		res = response{object: &fsm.Object{Value: v}}
	}
	if res.value != nil || a.shape == shapeObject {
		return encodePlain(kind, res, a.format)
	}
	var v runtime.Object
	items := []*fsm.Object{res.object}
	meta := metav1.ListMeta{}
	if res.list != nil {
		items = res.list.items
		meta = res.list.meta
	} else {
		meta.ResourceVersion = res.object.Value.GetResourceVersion()
	}
	switch a.shape {
	case shapeTable:
		v, err = o.table(kind, items, meta, a.version, r.query.Get("includeObject"))
	case shapePartial:
		v = partial(res.object.Value, a.version)
	default:
		v = partialList(items, meta, a.version)
	}
	if err != nil {
		return nil, err
	}
	data, err := encodeValue(v, a.format)
	return [][]byte{data}, err
}

// convert converts a response's objects to the version of the URL.
func (o *responder) convert(r *request, res response) (response, error) {
	convertible := r.kind.Version != nil || r.kind.Custom != nil
	if !convertible || res.value != nil {
		return res, nil
	}
	ctx, cancel := context.WithTimeout(r.http.Context(), o.timeout.of(r.query))
	defer cancel()
	if res.list != nil {
		items, err := r.kind.ConvertAll(ctx, res.list.items)
		res.list = &listing{meta: res.list.meta, items: items}
		return res, err
	}
	one, err := r.kind.ConvertAll(ctx, []*fsm.Object{res.object})
	if err == nil {
		res.object = one[0]
	}
	return res, err
}

func encodePlain(k *kinds.Kind, res response, f format) ([][]byte, error) {
	var data []byte
	var err error
	switch {
	case res.list != nil:
		return encodeList(listGVK(k), res.list.meta, res.list.items, f)
	case res.object != nil:
		data, err = encodeItem(res.object, f)
	default:
		data, err = encodeValue(res.value, f)
	}
	return [][]byte{data}, err
}

// write sends a body in segments. It ignores a failed write, because the client is gone.
func write(w http.ResponseWriter, r *http.Request, code int, segments [][]byte) {
	out, end := beginBody(w, r, code, length(segments))
	_ = writeAll(out, segments) // an error means that the client is gone
	end()
}

// unknownLength stands for a large body whose length is not known yet.
const unknownLength = math.MaxInt

// beginBody sends the header for a body of n bytes, which is compressed if it is large and the client can read that. The
// caller must call end, which ignores a failed write because the client is gone.
func beginBody(w http.ResponseWriter, r *http.Request, code, n int) (out io.Writer, end func()) {
	w.Header().Add("Vary", "Accept-Encoding")
	if n >= gzipThreshold && acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		w.WriteHeader(code)
		z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		return z, func() { _ = z.Close() }
	}
	if n != unknownLength {
		w.Header().Set("Content-Length", strconv.Itoa(n))
	}
	w.WriteHeader(code)
	return w, func() {}
}

// writeAll writes the segments in pieces of about bufferSize.
func writeAll(out io.Writer, segments [][]byte) error {
	b := newBuffer()
	defer func() { releaseBuffer(b) }()
	for _, s := range segments {
		if b.Len()+len(s) > bufferSize && b.Len() > 0 {
			if _, err := b.WriteTo(out); err != nil {
				return err
			}
		}
		if len(s) >= bufferSize {
			if _, err := out.Write(s); err != nil {
				return err
			}
			continue
		}
		b.Write(s)
	}
	_, err := b.WriteTo(out)
	return err
}

// fail responds with the error's Status, in a format that the client accepts. It falls back to JSON if no format is
// acceptable, and to plain text if the Status cannot be encoded.
func (o *responder) fail(w http.ResponseWriter, r *http.Request, err error) {
	status := statusOf(err)
	status.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	if status.Code == http.StatusInternalServerError {
		o.log.Error("request failed", "method", r.Method, "path", r.URL.Path, "error", err)
	}
	if d := status.Details; d != nil && d.RetryAfterSeconds > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(int(d.RetryAfterSeconds)))
	}
	a, negotiateErr := negotiate(r.Header.Get("Accept"), false, false)
	if negotiateErr != nil {
		a = accepted{format: formatJSON}
	}
	data, encodeErr := encodeValue(&status, a.format)
	if encodeErr != nil {
		http.Error(w, status.Message, int(status.Code))
		return
	}
	if a.format == formatJSON && pretty(r) {
		data = indented(data)
	}
	w.Header().Set("Content-Type", a.contentType(false))
	// A failed write is ignored, because the client is gone.
	write(w, r, int(status.Code), [][]byte{data})
}

// pretty reports whether JSON should be indented. Like Kubernetes, it goes by the pretty parameter, or else by the user
// agent. A parameter that is not a boolean counts as false.
func pretty(r *http.Request) bool {
	if strings.Contains(r.URL.RawQuery, "pretty") {
		if v := r.URL.Query().Get("pretty"); v != "" {
			enabled, err := strconv.ParseBool(v)
			return err == nil && enabled
		}
	}
	agent := r.UserAgent()
	return strings.HasPrefix(agent, "curl") || strings.HasPrefix(agent, "Wget") || strings.HasPrefix(agent, "Mozilla/5.0")
}

func indented(data []byte) []byte {
	var b bytes.Buffer
	if json.Indent(&b, data, "", "  ") != nil {
		return data
	}
	return b.Bytes()
}

// warning formats a Warning header (RFC 7234, 5.5), as Kubernetes sends it.
func warning(text string) string {
	text = strings.Map(func(c rune) rune {
		if c < ' ' || c == 0x7f {
			return ' '
		}
		return c
	}, text)
	return `299 - ` + strconv.Quote(text)
}
