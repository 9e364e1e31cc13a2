package yamlfile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// These limits keep aliases from expanding a small file into a huge value. Each node counts as nodeSize bytes plus the
// length of its text and its path.
const (
	maxSize  = 64 << 20
	nodeSize = 64
	maxDepth = 100
)

var anyType = reflect.TypeFor[any]()

var standardTags = []string{"!!str", "!!int", "!!float", "!!bool", "!!null", "!!map", "!!seq"}

// converter turns YAML nodes into JSON values that fit a Go type.
type converter struct {
	lenient bool
	// native reads values without a type as Kubernetes does. It is set below a type that parses its own JSON.
	native      bool
	size, depth int
}

func errorAt(n *yaml.Node, path, format string, args ...any) error {
	return fmt.Errorf("line %d: %s: %s", n.Line, cmp.Or(path, "the file"), fmt.Sprintf(format, args...))
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// enter resolves an alias and counts the node. The caller decrements depth.
func (c *converter) enter(n *yaml.Node, path string) (*yaml.Node, error) {
	n = cmp.Or(n.Alias, n)
	c.depth++
	c.size += nodeSize + len(n.Value) + len(path)

	// An unquoted value such as !secret or &secret is parsed as a tag or an anchor, and would silently become empty.
	hasCustomTag := n.Style&yaml.TaggedStyle != 0 && !slices.Contains(standardTags, n.Tag)
	isBareAnchor := n.Anchor != "" && isNull(n) && n.Value == ""
	switch {
	case c.size > maxSize || c.depth > maxDepth:
		return nil, errorAt(n, "", "it is too large or too deep once its aliases are expanded")
	case hasCustomTag || isBareAnchor:
		return nil, errorAt(n, path, "put a value that begins with ! or & in quotes")
	}
	return n, nil
}

func (c *converter) convert(n *yaml.Node, t reflect.Type, path string) (any, error) {
	n, err := c.enter(n, path)
	defer func() { c.depth-- }()
	if err != nil || isNull(n) {
		return nil, err
	}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	kind := t.Kind()
	switch {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()):
		return c.custom(n, t, path)
	case n.Kind == yaml.MappingNode && (kind == reflect.Struct || kind == reflect.Map || t == anyType):
		return c.mapping(n, t, path)
	case n.Kind == yaml.SequenceNode && (kind == reflect.Slice || t == anyType):
		return c.sequence(n, t, path)
	case n.Kind == yaml.ScalarNode:
		value := c.scalar(n, t)
		if fits(value, t) {
			return value, nil
		}
	}
	return nil, errorAt(n, path, "it must be %s", describe(t))
}

// fits reports whether the value can be decoded into the type.
func fits(value any, t reflect.Type) bool {
	return assign(value, reflect.New(t).Interface()) == nil
}

// custom converts a node for a type that parses its own JSON, such as a Quantity.
func (c *converter) custom(n *yaml.Node, t reflect.Type, path string) (any, error) {
	c.native = true
	value, err := c.convert(n, anyType, path)
	c.native = false
	if err == nil && !fits(value, t) {
		err = errorAt(n, path, "it must be %s", describe(t))
	}
	return value, err
}

func (c *converter) scalar(n *yaml.Node, t reflect.Type) any {
	var value any
	truth, isBool := Bool(n.Value)
	switch tag := n.ShortTag(); {
	case t.Kind() == reflect.String || t.Kind() == reflect.Slice:
		return n.Value
	case isBool && (t.Kind() == reflect.Bool || n.Style == 0):
		value = truth
	case tag == "!!int" || tag == "!!float":
		// A number that cannot be decoded stays text, which the caller rejects unless the type accepts a string.
		if err := n.Decode(&value); err != nil {
			return n.Value
		}
	default:
		return n.Value
	}
	if t == anyType && !c.native && !printsAs(value, n.Value) {
		return n.Value
	}
	return value
}

// printsAs reports whether the value still prints as text after a round trip through JSON, whose numbers are floats.
func printsAs(value any, text string) bool {
	var back any
	// If the round trip fails, the value does not print as text.
	err := assign(value, &back)
	if number, ok := back.(float64); ok {
		return strconv.FormatFloat(number, 'f', -1, 64) == text
	}
	return err == nil && fmt.Sprint(back) == text
}

func (c *converter) sequence(n *yaml.Node, t reflect.Type, path string) (_ any, err error) {
	if t != anyType {
		t = t.Elem()
	}
	items := make([]any, len(n.Content))
	for i, item := range n.Content {
		items[i], err = c.convert(item, t, fmt.Sprintf("%s[%d]", path, i))
		if err != nil {
			return nil, err
		}
	}
	return items, nil
}

func (c *converter) mapping(n *yaml.Node, t reflect.Type, path string) (map[string]any, error) {
	values := map[string]any{}
	merged := map[string]any{}
	lines := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		key := cmp.Or(pair[0].Alias, pair[0])
		if key.Kind != yaml.ScalarNode {
			return nil, errorAt(key, path, "a key must be a string: put a value that begins with { or [ in quotes")
		}
		if key.ShortTag() == "!!merge" {
			if err := c.merge(merged, pair[1], t, path); err != nil {
				return nil, err
			}
			continue
		}
		name, element := member(t, key.Value)
		var err error
		switch {
		case element == nil && c.lenient:
		case element == nil:
			known := slices.Sorted(maps.Keys(fields(t)))
			err = errorAt(key, path, "unknown field %q: the fields here are %s", key.Value, strings.Join(known, ", "))
		case lines[name] != 0 && !c.lenient:
			err = errorAt(key, path, "the key %q already appears on line %d: remove one of them", key.Value, lines[name])
		default:
			lines[name] = key.Line
			values[name], err = c.convert(pair[1], element, strings.TrimPrefix(path+"."+name, "."))
		}
		if err != nil {
			return nil, err
		}
	}
	maps.Copy(merged, values)
	return merged, nil
}

// merge adds the mappings of a key <<. The first mapping that has a key wins.
func (c *converter) merge(into map[string]any, n *yaml.Node, t reflect.Type, path string) error {
	sources := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		sources = n.Content
	}
	for _, source := range slices.Backward(sources) {
		value, err := c.convert(source, t, path)
		if err != nil {
			return err
		}
		values, ok := value.(map[string]any)
		if !ok {
			return errorAt(source, path, "<< must refer to a mapping")
		}
		maps.Copy(into, values)
	}
	return nil
}

// member returns the name and the type of a key's value, or no type for an unknown field. Field names are not case-sensitive.
func member(t reflect.Type, key string) (string, reflect.Type) {
	switch t.Kind() {
	case reflect.Interface:
		return key, t
	case reflect.Map:
		return key, t.Elem()
	}
	for name, field := range fields(t) {
		if strings.EqualFold(name, key) {
			return name, field
		}
	}
	return key, nil
}

// fields returns the types of a struct's fields by their names in JSON.
func fields(t reflect.Type) map[string]reflect.Type {
	all := map[string]reflect.Type{}
	for f := range t.Fields() {
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct:
			maps.Copy(all, fields(f.Type))
		case f.IsExported() && name != "-":
			all[cmp.Or(name, f.Name)] = f.Type
		}
	}
	return all
}

// describe says how a value of the type is written.
func describe(t reflect.Type) string {
	switch kind := t.Kind(); {
	case t.Name() == "Quantity":
		return "a quantity, such as 500m or 128Mi"
	case t.Name() == "IntOrString":
		return "a whole number or a name"
	case t.Name() == "Time":
		return "a time, such as 2026-01-02T15:04:05Z"
	case kind == reflect.String:
		return "a string: put a value that begins with { or [ in quotes"
	case kind == reflect.Bool:
		return "true or false"
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "base64"
	case kind == reflect.Slice:
		return "a list, such as [a, b]"
	case kind == reflect.Struct || kind == reflect.Map:
		return "a mapping, with entries written as key: value"
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return fmt.Sprintf("a whole number of at most %d bits, without quotes", t.Bits())
	}
	return "a number"
}
