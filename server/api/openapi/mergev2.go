package openapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	openapiv2 "github.com/google/gnostic-models/openapiv2"
	"google.golang.org/protobuf/proto"
	"k8s.io/apimachinery/pkg/runtime/schema"
	models "k8s.io/kube-openapi/pkg/util/proto"

	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/api/document"
)

// fragment is a document of version 2 whose entries stay encoded.
type fragment struct {
	Swagger     string          `json:"swagger"`
	Info        json.RawMessage `json:"info"`
	Paths       section         `json:"paths"`
	Definitions section         `json:"definitions,omitempty"`
	Parameters  section         `json:"parameters,omitempty"`
	Responses   section         `json:"responses,omitempty"`
}

type section map[string]json.RawMessage

func parseFragment(body []byte) (*fragment, error) {
	f := &fragment{Paths: section{}, Definitions: section{}, Parameters: section{}, Responses: section{}}
	return f, json.Unmarshal(body, f)
}

func (f *fragment) sections() []section {
	return []section{f.Paths, f.Definitions, f.Parameters, f.Responses}
}

// ExtractV2 reduces another API server's document of version 2 to the paths of one group version. It rejects a document
// that kubectl cannot read, because that would break the merged document for all groups.
func ExtractV2(gv schema.GroupVersion, body []byte) ([]byte, error) {
	f, err := parseFragment(body)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(f.Paths, func(path string, _ json.RawMessage) bool { return !strings.HasPrefix(path, "/"+pathOf(gv)+"/") })
	if body, err = json.Marshal(f); err != nil {
		return nil, err
	}
	parsed, err := openapiv2.ParseDocument(body)
	if err != nil {
		return nil, err
	}
	_, err = models.NewOpenAPIData(parsed)
	return body, err
}

// mergeV2 calls add with the part of each CRD and each remote API. It first removes the entries that all already has, so
// the first entry with a name wins. all starts as the built-in document, and add extends it.
func (d *Docs) mergeV2(c catalog.Catalog, add func(all, part *fragment)) (*fragment, error) {
	builtin, err := d.v2()
	if err != nil {
		return nil, err
	}
	all, err := parseFragment(builtin.Body())
	if err != nil {
		return nil, err
	}
	for _, encode := range d.partsV2(c) {
		body, err := encode()
		if err != nil {
			return nil, err
		}
		part, err := parseFragment(body)
		if err != nil {
			return nil, err
		}
		part.Info = all.Info
		for i, known := range all.sections() {
			maps.DeleteFunc(part.sections()[i], func(name string, _ json.RawMessage) bool {
				_, ok := known[name]
				return ok
			})
		}
		add(all, part)
	}
	return all, nil
}

// partsV2 returns a function for each CRD and each remote API, which encodes its document.
func (d *Docs) partsV2(c catalog.Catalog) []func() ([]byte, error) {
	var custom, remote []func() ([]byte, error)
	for _, api := range c {
		if api.Remote != nil && api.Remote.OpenAPIV2 != nil {
			remote = append(remote, func() ([]byte, error) { return api.Remote.OpenAPIV2.Body(), nil })
		}
		for _, definition := range api.Definitions {
			custom = append(custom, func() ([]byte, error) {
				one := newDescribed(d.gvks)
				if err := one.custom(api, definition, dialectV2); err != nil {
					return nil, err
				}
				return merged(one).MarshalJSON()
			})
		}
	}
	return append(custom, remote...)
}

func (d *Docs) mergedJSON(c catalog.Catalog) (*document.Document, error) {
	all, err := d.mergeV2(c, func(all, part *fragment) {
		for i, into := range all.sections() {
			maps.Copy(into, part.sections()[i])
		}
	})
	if err != nil {
		return nil, err
	}
	return document.JSON(typeJSON, all)
}

// mergedProtobuf concatenates the encoded parts, which protobuf reads as their union. Parsing one merged document would
// take many times its size in memory.
func (d *Docs) mergedProtobuf(c catalog.Catalog) (*document.Document, error) {
	builtin, err := d.v2pb()
	if err != nil {
		return nil, err
	}
	parts := [][]byte{builtin.Body()}
	_, err = d.mergeV2(c, func(all, part *fragment) {
		// Skip a part that cannot be converted, so that the others stay usable. The parser rejects some valid JSON, such
		// as very long keys.
		encoded, err := json.Marshal(part)
		if err != nil {
			return
		}
		body, err := toProtobuf(encoded)
		if err != nil {
			return
		}
		parts = append(parts, body)
		for i, known := range all.sections() {
			for name := range part.sections()[i] {
				known[name] = nil
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return document.New(typeProtobuf, slices.Concat(parts...)), nil
}

func toProtobuf(body []byte) ([]byte, error) {
	parsed, err := openapiv2.ParseDocument(body)
	if err != nil {
		return nil, fmt.Errorf("parse OpenAPI version 2: %w", err)
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(parsed)
}
