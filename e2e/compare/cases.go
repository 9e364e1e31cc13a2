package main

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// request is a dry run that both servers get.
type request struct {
	// verb is create, update, or the name of a subresource.
	verb              string
	method, url, body string
	change            string
}

// suite has the cases of one example.
type suite struct {
	example
	// stored is the body that creates the example.
	stored string
	// creates are sent before the example is stored, and updates after.
	creates, updates []request
}

// id names a case in the cache.
type id [sha256.Size]byte

func (s *suite) id(r request) id { return sha256.Sum256([]byte(s.stored + r.method + r.url + r.body)) }

func (s *suite) describe(r request) string {
	return fmt.Sprintf("%s %s %s: %s", r.verb, s.kind.GVK.Kind, s.name, r.change)
}

// parts are the fields that only a subresource can write.
var parts = []struct {
	subresource string
	path        []string
}{
	{"status", []string{"status"}},
	{"approval", []string{"status"}},
	{"ephemeralcontainers", []string{"spec", "ephemeralContainers"}},
}

// unchanged is the change of the case that sends the example as it is.
const unchanged = "unchanged"

func newSuite(e example, changes []change) *suite {
	s := &suite{example: e}
	var bare any = e.object
	for _, p := range parts {
		if _, found, _ := unstructured.NestedFieldNoCopy(e.object, p.path...); found {
			bare = change{path: p.path}.apply(bare)
			s.patchPart(p.subresource, p.path, e.object, unchanged)
		}
	}
	s.stored = encode(bare)
	s.create(bare, unchanged)
	if whole := encode(e.object); whole != s.stored {
		s.create(e.object, "with the fields of subresources")
	}
	for _, c := range changes {
		inPart := false
		for _, p := range parts {
			if len(c.path) >= len(p.path) && slices.Equal(c.path[:len(p.path)], p.path) {
				inPart = true
				s.patchPart(p.subresource, p.path, c.apply(e.object).(object), c.String())
			}
		}
		if inPart || c.value == nil && len(c.path) == 1 && c.path[0] == "metadata" {
			continue
		}
		s.create(c.apply(bare), c.String())
		if !c.odd && !e.kind.ReviewOnly {
			s.patch("", c, c.String())
			if slices.Contains(c.path, "resources") || slices.Contains(c.path, "resizePolicy") {
				s.patch("resize", c, c.String())
			}
		}
	}
	return s
}

func (s *suite) create(obj any, what string) {
	s.creates = append(s.creates, request{"create", http.MethodPost, s.collection() + "?dryRun=All", encode(obj), what})
}

// patchPart writes the whole part, because Holt's controllers change the stored one.
func (s *suite) patchPart(subresource string, path []string, obj object, what string) {
	if value, found, _ := unstructured.NestedFieldNoCopy(obj, path...); found {
		s.patch(subresource, change{path: path, value: value}, what)
	}
}

var escapePointer = strings.NewReplacer("~", "~0", "/", "~1")

// patch adds a JSON patch, if the kind has the subresource.
func (s *suite) patch(subresource string, c change, what string) {
	r := request{verb: "update", method: http.MethodPatch, url: s.url(), change: what}
	if subresource != "" {
		if _, found := s.kind.Subresources[subresource]; !found {
			return
		}
		r.verb = subresource
		r.url = r.url + "/" + subresource
	}
	pointer := ""
	for _, key := range c.path {
		pointer += "/" + escapePointer.Replace(key)
	}
	op := object{"op": "add", "path": pointer, "value": c.value}
	if c.value == nil {
		op = object{"op": "remove", "path": pointer}
	} else if _, inList := lookup(s.object, c.path[:len(c.path)-1]).([]any); inList {
		op["op"] = "replace"
	}
	r.url = r.url + "?dryRun=All"
	r.body = encode([]any{op})
	s.updates = append(s.updates, r)
}

// only returns the wanted requests.
func (s *suite) only(requests []request, wanted func(id) bool) []request {
	return slices.DeleteFunc(slices.Clone(requests), func(r request) bool { return !wanted(s.id(r)) })
}
