package document

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Document is a body with its media type.
type Document struct {
	contentType string
	body        []byte
	hash        string
	zipped      func() []byte // body, compressed at the first use; nil for a small body
}

// gzipThreshold is the size in bytes above which compression is worthwhile, as in Kubernetes.
const gzipThreshold = 128 << 10

// New creates a document. The caller must not change body afterward.
func New(contentType string, body []byte) *Document {
	sum := sha256.Sum256(body)
	d := &Document{contentType: contentType, body: body, hash: strings.ToUpper(hex.EncodeToString(sum[:]))}
	if len(body) >= gzipThreshold {
		d.zipped = sync.OnceValue(func() []byte { return compressed(body) })
	}
	return d
}

func compressed(body []byte) []byte {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, _ = z.Write(body) // writes to a buffer cannot fail
	_ = z.Close()
	return out.Bytes()
}

// JSON encodes a value as a document.
func JSON(contentType string, value any) (*Document, error) {
	body, err := json.Marshal(value)
	if err != nil {
		return nil, fmt.Errorf("encode a document of %T: %w", value, err)
	}
	return New(contentType, body), nil
}

// Hash differs between documents with different bytes. It is safe to use in a URL.
func (d *Document) Hash() string { return d.hash }

// Body returns the bytes; the caller must not change them.
func (d *Document) Body() []byte { return d.body }

// ServeHTTP answers GET and HEAD.
func (d *Document) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		WriteError(w, apierrors.NewMethodNotSupported(metav1.Unversioned.WithResource(r.URL.Path).GroupResource(), strings.ToLower(r.Method)))
		return
	}
	tag := `"` + d.hash + `"`
	w.Header().Set("ETag", tag)
	w.Header().Add("Vary", "Accept")
	if matches(r.Header.Values("If-None-Match"), tag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	w.Header().Set("Content-Type", d.contentType)
	body := d.body
	if d.zipped != nil {
		w.Header().Add("Vary", "Accept-Encoding")
		if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			body = d.zipped()
			w.Header().Set("Content-Encoding", "gzip")
		}
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	if r.Method == http.MethodGet {
		// A failed write means that the client has gone, so there is nobody to report it to.
		_, _ = w.Write(body)
	}
}

// matches reports whether If-None-Match matches the ETag. It uses weak comparison, as RFC 9110 13.1.2 requires.
func matches(headers []string, tag string) bool {
	for _, candidate := range strings.Split(strings.Join(headers, ","), ",") {
		candidate = strings.TrimPrefix(strings.TrimSpace(candidate), "W/")
		if candidate == "*" || candidate == tag {
			return true
		}
	}
	return false
}

// WriteError responds with the Status of an API error.
func WriteError(w http.ResponseWriter, err *apierrors.StatusError) {
	status := err.Status()
	status.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	body, encodeErr := json.Marshal(status)
	if encodeErr != nil { // fall back to plain text, because err matters more to the client than encodeErr
		http.Error(w, err.Error(), int(status.Code))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(status.Code))
	_, _ = w.Write(body) // fails only if the client has disconnected
}

// NotFound responds with 404.
func NotFound(w http.ResponseWriter, r *http.Request) {
	err := apierrors.NewGenericServerResponse(http.StatusNotFound, strings.ToLower(r.Method),
		metav1.Unversioned.WithResource("").GroupResource(), "", "", 0, false)
	err.ErrStatus.Message = "the server could not find the requested resource"
	WriteError(w, err)
}

// MediaType is a media type that a client accepts.
type MediaType struct {
	// Name is the type itself, such as "application/json". Params are its parameters, without the weight.
	Name   string
	Params map[string]string
}

// Accepted lists the media types of the Accept header in order, leaving out those with q=0. Other weights are ignored,
// because Kubernetes' clients list their preferred type first. A request without the header accepts everything. Names are
// not validated, because the name of OpenAPI's protobuf type has a character that media types must not contain. A malformed
// weight counts as no weight.
func Accepted(r *http.Request) []MediaType {
	header := strings.Join(r.Header.Values("Accept"), ",")
	if strings.TrimSpace(header) == "" {
		return []MediaType{{Name: "*/*"}}
	}
	var accepted []MediaType
	for _, part := range strings.Split(header, ",") {
		fields := strings.Split(part, ";")
		m := MediaType{Name: strings.ToLower(strings.TrimSpace(fields[0])), Params: map[string]string{}}
		for _, field := range fields[1:] {
			key, value, _ := strings.Cut(strings.TrimSpace(field), "=")
			m.Params[strings.ToLower(key)] = value
		}
		if weight, err := strconv.ParseFloat(m.Params["q"], 64); err == nil && weight == 0 {
			continue
		}
		delete(m.Params, "q")
		accepted = append(accepted, m)
	}
	return accepted
}

// NotAcceptable responds with 406 and lists the media types that are offered.
func NotAcceptable(w http.ResponseWriter, offered ...string) {
	err := apierrors.NewGenericServerResponse(http.StatusNotAcceptable, "get",
		metav1.Unversioned.WithResource("").GroupResource(), "", "", 0, false)
	err.ErrStatus.Message = "only the following media types are accepted: " + strings.Join(offered, ", ")
	WriteError(w, err)
}
