package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// documentsKind is the name under which -kinds selects the OpenAPI documents.
const documentsKind = "OpenAPI"

// zeroValues are the defaults that Kubernetes derives from a field's Go type.
var zeroValues = []string{`""`, "0", "false", "{}"}

// facts is what the OpenAPI documents of one server say, without their descriptions. The outer key is a place, such as a
// definition, one of its fields or an operation. The inner key is a keyword, such as type or required.
type facts map[string]map[string]string

// compareDocuments compares version 2, and version 3 of each group version that both servers serve.
func compareDocuments(ctx context.Context, holt, kubernetes *server, rep *report) error {
	ourPaths, err := holt.documentPaths(ctx)
	if err != nil {
		return err
	}
	theirPaths, err := kubernetes.documentPaths(ctx)
	if err != nil {
		return err
	}
	paths := slices.DeleteFunc(ourPaths, func(path string) bool { return !slices.Contains(theirPaths, path) })
	ours, err := holt.readFacts(ctx, paths)
	if err != nil {
		return err
	}
	theirs, err := kubernetes.readFacts(ctx, paths)
	if err != nil {
		return err
	}
	places := maps.Clone(ours)
	maps.Copy(places, theirs)
	for _, place := range slices.Sorted(maps.Keys(places)) {
		rep.addPlace(place, placeDifferences(ours[place], theirs[place]))
	}
	return nil
}

func placeDifferences(ours, theirs map[string]string) []difference {
	switch {
	case ours == nil:
		return []difference{{cause: "OpenAPI: only Kubernetes has it"}}
	case theirs == nil:
		return []difference{{cause: "OpenAPI: only Holt has it"}}
	}
	keywords := maps.Clone(ours)
	maps.Copy(keywords, theirs)
	var all []difference
	for _, keyword := range slices.Sorted(maps.Keys(keywords)) {
		var cause string
		switch {
		case ours[keyword] == theirs[keyword]:
			continue
		case ours[keyword] == "" && keyword == "default" && slices.Contains(zeroValues, theirs[keyword]):
			cause = "OpenAPI: Holt lacks zero default"
		case ours[keyword] == "":
			cause = "OpenAPI: Holt lacks " + keyword
		case theirs[keyword] == "":
			cause = "OpenAPI: Holt adds " + keyword
		default:
			cause = "OpenAPI: another " + keyword
		}
		all = append(all, difference{cause, ours[keyword], theirs[keyword]})
	}
	return all
}

// documentPaths returns the paths of version 2 and of the documents of version 3 that describe a group version.
func (s *server) documentPaths(ctx context.Context) ([]string, error) {
	index, err := s.readDocument(ctx, "/openapi/v3")
	if err != nil {
		return nil, err
	}
	paths := []string{"/openapi/v2"}
	for path := range child(index, "paths") {
		if path == "api/v1" || (strings.HasPrefix(path, "apis/") && strings.Count(path, "/") == 2) {
			paths = append(paths, "/openapi/v3/"+path)
		}
	}
	slices.Sort(paths)
	return paths, nil
}

func (s *server) readDocument(ctx context.Context, path string) (object, error) {
	if s.client == nil {
		if err := s.start(ctx); err != nil {
			return nil, fmt.Errorf("start %s: %w", s.name, err)
		}
	}
	a, err := s.send(ctx, request{method: http.MethodGet, url: path})
	if err != nil {
		return nil, err
	}
	if !a.accepted() {
		return nil, fmt.Errorf("%s rejects GET %s: %s", s.name, path, a.Body)
	}
	var document object
	if err := json.Unmarshal([]byte(a.Body), &document); err != nil {
		return nil, fmt.Errorf("%s of %s: %w", path, s.name, err)
	}
	return document, nil
}

func (s *server) readFacts(ctx context.Context, paths []string) (facts, error) {
	all := facts{}
	for _, path := range paths {
		document, err := s.readDocument(ctx, path)
		if err != nil {
			return nil, err
		}
		all.addDocument(document)
	}
	return all, nil
}

func (f facts) addDocument(document object) {
	for name, definition := range child(document, "definitions") {
		f.addDefinition("v2 "+name, asObject(definition))
	}
	for name, definition := range child(child(document, "components"), "schemas") {
		f.addDefinition("v3 "+name, asObject(definition))
	}
	if document["swagger"] != nil {
		return // its operations are the same as those of version 3
	}
	for path, item := range child(document, "paths") {
		for method, operation := range asObject(item) {
			if method != "parameters" {
				f.addOperation(strings.ToUpper(method)+" "+path, asObject(operation))
			}
		}
	}
}

func (f facts) addDefinition(place string, definition object) {
	f[place] = keywordsOf(definition)
	required, _ := definition["required"].([]any)
	for name, property := range child(definition, "properties") {
		keywords := keywordsOf(asObject(property))
		if slices.Contains(required, any(name)) {
			keywords["required"] = "true"
		}
		f[place+"."+name] = keywords
	}
}

// addOperation records what clients use to find the operation for a kind and a verb.
func (f facts) addOperation(place string, operation object) {
	f[place] = map[string]string{}
	for _, keyword := range []string{"x-kubernetes-action", "x-kubernetes-group-version-kind"} {
		f[place][keyword] = encode(operation[keyword])
	}
}

// keywordsOf flattens a schema, except for its fields. The keywords of a list's items and a map's values get a prefix.
func keywordsOf(schema object) map[string]string {
	keywords := map[string]string{}
	for keyword, value := range schema {
		switch keyword {
		case "description", "properties", "required":
		case "items", "additionalProperties":
			for inner, text := range keywordsOf(asObject(value)) {
				keywords[keyword+"."+inner] = text
			}
		case "allOf": // version 3 wraps a reference that has other keywords beside it
			wrapped, _ := value.([]any)
			for _, reference := range wrapped {
				maps.Copy(keywords, keywordsOf(asObject(reference)))
			}
		default:
			keywords[keyword] = encode(value)
		}
	}
	return keywords
}

// asObject returns nil for a value that is not an object.
func asObject(value any) object {
	result, _ := value.(object)
	return result
}

func child(parent object, key string) object { return asObject(parent[key]) }
