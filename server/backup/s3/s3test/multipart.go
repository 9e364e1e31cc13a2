package s3test

import (
	"crypto/rand"
	"encoding/xml"
	"fmt"
	"html"
	"net/http"
	"strings"
	"sync"
)

// uploads are the multipart uploads that are neither complete nor aborted.
type uploads struct {
	mu   sync.Mutex
	byID map[string]upload // guarded by mu
}

type upload struct {
	key   string
	parts map[string][]byte // by their numbers
}

// UnfinishedParts returns the number of parts in the uploads that are neither complete nor aborted.
func (s *Store) UnfinishedParts() int {
	s.uploads.mu.Lock()
	defer s.uploads.mu.Unlock()
	count := 0
	for _, u := range s.uploads.byID {
		count += len(u.parts)
	}
	return count
}

func (s *Store) serveMultipart(w http.ResponseWriter, r *http.Request, key string, body []byte) {
	s.uploads.mu.Lock()
	defer s.uploads.mu.Unlock()
	query := r.URL.Query()
	id := query.Get("uploadId")
	u, exists := s.uploads.byID[id]
	switch {
	case query.Has("uploads") && r.Method == http.MethodPost:
		id = rand.Text()
		s.uploads.byID[id] = upload{key: key, parts: map[string][]byte{}}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>", id)
	case query.Has("uploads"):
		fmt.Fprint(w, "<ListMultipartUploadsResult>")
		for id, u := range s.uploads.byID {
			fmt.Fprintf(w, "<Upload><Key>%s</Key><UploadId>%s</UploadId></Upload>", html.EscapeString(u.key), id)
		}
		fmt.Fprint(w, "</ListMultipartUploadsResult>")
	case !exists:
		http.Error(w, "<Error><Code>NoSuchUpload</Code></Error>", http.StatusNotFound)
	case r.Method == http.MethodPut:
		u.parts[query.Get("partNumber")] = body
		w.Header().Set("ETag", etag(body))
	case r.Method == http.MethodDelete:
		delete(s.uploads.byID, id)
		w.WriteHeader(http.StatusNoContent)
	default:
		content, ok := u.join(body)
		if !ok {
			http.Error(w, "<Error><Code>InvalidPart</Code></Error>", http.StatusBadRequest)
			return
		}
		s.Put(u.key, content)
		delete(s.uploads.byID, id)
		fmt.Fprintf(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket><ETag>%s</ETag></CompleteMultipartUploadResult>", etag(body))
	}
}

// join concatenates the parts that a CompleteMultipartUpload document lists.
func (u upload) join(document []byte) (content string, ok bool) {
	var request struct {
		Part []struct{ PartNumber, ETag string }
	}
	if xml.Unmarshal(document, &request) != nil {
		return "", false
	}
	var joined strings.Builder
	for _, listed := range request.Part {
		part := u.parts[listed.PartNumber]
		if strings.Trim(etag(part), `"`) != strings.Trim(listed.ETag, `"`) {
			return "", false
		}
		joined.Write(part)
	}
	return joined.String(), true
}
