package yamlfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"
)

// ErrFurtherDocument means that the file has more than one document. The first document has been read.
var ErrFurtherDocument = errors.New("a second document begins here, but only one is supported: remove the --- line, or split the file")

// Unmarshal reads YAML or JSON, in UTF-8 or UTF-16, into a pointer to a type with JSON tags. An empty interface gets a
// number or a boolean only if that prints as it was typed.
func Unmarshal(data []byte, into any) error { return unmarshal(data, into, &converter{}) }

// UnmarshalShared is Unmarshal for a file that other programs read too. It allows unknown and repeated keys,
// and reads only the first document, as they do.
func UnmarshalShared(data []byte, into any) error {
	return unmarshal(data, into, &converter{lenient: true})
}

func unmarshal(data []byte, into any, c *converter) error {
	found := false
	documents := yaml.NewDecoder(bytes.NewReader(data))
	for {
		var document yaml.Node
		if err := documents.Decode(&document); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return Explain(err)
		}
		root := document.Content[0]
		if isNull(root) {
			continue
		}
		if found {
			return fmt.Errorf("line %d: %w", document.Line, ErrFurtherDocument)
		}
		found = true
		value, err := c.convert(root, reflect.TypeOf(into), "")
		if err != nil {
			return err
		}
		if err := assign(value, into); err != nil {
			return err
		}
		if c.lenient {
			return nil
		}
	}
}

// assign stores value in into, by a round trip through JSON.
func assign(value, into any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// Bool reads the booleans of YAML 1.1, which Kubernetes and k3s use.
func Bool(text string) (value, ok bool) {
	switch strings.ToLower(text) {
	case "true", "yes", "y", "on":
		return true, true
	case "false", "no", "n", "off":
		return false, true
	}
	return false, false
}

// advice replaces the messages of the parser that contain a phrase.
var advice = []struct{ phrase, text string }{
	{"unknown anchor", "a value begins with *, which refers to an anchor that the file does not have: put the value in quotes"},
	{"alphabetic or numeric", `a key or a value begins with * or &: put it in quotes, as in "*"`},
	{"cannot start any token", "indent with spaces instead of tabs, and put a value that begins with @, % or ` in quotes; remove lines of ```"},
	{"tab character", "indent with spaces instead of tabs"},
	{"mapping values are not allowed", "check the indentation and the space after each key's colon, and quote any value that contains a colon"},
	{"expected key", "check the indentation and the quotes, from this line on"},
	{"expected '-' indicator", "check the indentation of the list, from this line on"},
	{"expected ':'", "a key is missing its colon, or the space after the colon"},
	{"unknown escape", `a backslash between double quotes begins an escape sequence: use single quotes`},
	{"unexpected end of stream", "a quote is not closed"},
	{"UTF-8", "the file is not in UTF-8: save it as UTF-8"},
	{"control characters", "the file has control characters: save it as plain text in UTF-8"},
}

// Explain rewords an error of a YAML parser. Other errors keep their text.
func Explain(err error) error {
	_, text, ok := strings.Cut(err.Error(), "yaml: ")
	if !ok {
		return err
	}
	line := ""
	if before, after, ok := strings.Cut(text, ": "); ok && strings.HasPrefix(before, "line ") {
		line = before + ": "
		text = after
	}
	for _, a := range advice {
		if strings.Contains(text, a.phrase) {
			return errors.New(line + a.text)
		}
	}
	return errors.New(line + "it is not valid YAML: " + text)
}
