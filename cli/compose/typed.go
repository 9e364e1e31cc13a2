package compose

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// This file finds out what the user has typed, as opposed to what comes from variables. Text counts as typed only if it equals the
// result of compose-go, so a mistake in locating a key can hide too much, but never too little.

// unknownValue stands for the value of every variable. No file and no variable can contain it.
const unknownValue = "\x00"

func unknownVariable(string) (string, bool) { return unknownValue, true }

// typedText returns a scalar with unknownValue in the place of its variables.
func typedText(n *yaml.Node) string {
	text, err := template.Substitute(n.Value, unknownVariable)
	if err != nil {
		return unknownValue
	}
	return text
}

// typedNode returns the value of a key as it is in a file, or nil.
func (k key) typedNode() *yaml.Node {
	if m := k.find(); m.depth == len(k.path) {
		return m.node
	}
	return nil
}

// typedWords returns the words of a command or of a health check's test. It uses split if the key's value is a single string.
func (k key) typedWords(split func(string) []string) (words []string) {
	n := k.typedNode()
	if n != nil && n.Kind == yaml.ScalarNode {
		return split(typedText(n))
	}
	for _, item := range items(n) {
		words = append(words, typedText(item))
	}
	return words
}

// shellWords splits a command as compose-go does. It returns nothing if a quote is open, which a variable may close.
func shellWords(text string) []string {
	var words types.ShellCommand
	if err := words.DecodeMapstructure(text); err != nil {
		return nil
	}
	return words
}

// isTyped reports whether the value of a variable or a label is written in a Compose file, as a mapping or as NAME=VALUE.
func (k key) isTyped(name, value string) bool {
	n := k.typedNode()
	if n == nil {
		return false
	}
	typed := typedText(n)
	return typed == value || typed == name+"="+value
}

// isNumberOrBoolean reports whether YAML reads a key's value as something that cannot use a variable, and may spell it differently.
func (k key) isNumberOrBoolean() bool {
	n := k.typedNode()
	return n != nil && slices.Contains([]string{"!!int", "!!float", "!!timestamp", "!!bool"}, n.Tag)
}
