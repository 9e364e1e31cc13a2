package nginxconf

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The limits of one text.
const (
	MaxBytes = 16 << 10
	maxDepth = 2 // an if in a location
)

// Directive is a name with arguments, and perhaps a block. Quotes and escapes are resolved.
type Directive struct {
	Name  string
	Args  []string
	Block []Directive // nil without braces
}

// Parse splits a text into directives as nginx does. The parentheses of an if are removed.
func Parse(text string) ([]Directive, error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("it is longer than %d KiB", MaxBytes>>10)
	}
	return (&parser{text}).block(0)
}

type parser struct{ rest string }

const spaces = " \t\r\n"

func (p *parser) block(depth int) ([]Directive, error) {
	directives := []Directive{}
	words := []string(nil)
	for {
		var err error
		p.rest = strings.TrimLeft(p.rest, spaces)
		switch {
		case words != nil && (p.rest == "" || p.rest[0] == '}'):
			return nil, fmt.Errorf("%.40q is missing a semicolon", words[0])
		case p.rest == "" && depth == 0:
			return directives, nil
		case p.rest == "", p.rest[0] == '}' && depth == 0:
			return nil, errors.New("its braces do not match")
		case p.rest[0] == '}':
			p.rest = p.rest[1:]
			return directives, nil
		case p.rest[0] == '#':
			_, p.rest, _ = strings.Cut(p.rest, "\n")
		case p.rest[0] != ';' && p.rest[0] != '{':
			var word string
			word, err = p.word()
			words = append(words, word)
		default:
			var d Directive
			d, err = p.finish(words, depth)
			directives = append(directives, d)
			words = nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// finish reads the semicolon or the block that follows a directive's words.
func (p *parser) finish(words []string, depth int) (d Directive, err error) {
	end := p.rest[0]
	p.rest = p.rest[1:]
	if words == nil {
		return d, fmt.Errorf("%q has no directive before it", end)
	}
	d.Name = words[0]
	d.Args = words[1:]
	if d.Name == "if" {
		if d.Args, err = withoutParentheses(d.Args); err != nil {
			return d, err
		}
	}
	switch {
	case end == ';':
	case depth == maxDepth, strings.HasSuffix(d.Name, "_lua_block"): // Lua has another syntax
		err = fmt.Errorf("the %.40q block is not supported", d.Name)
	default:
		d.Block, err = p.block(depth + 1)
	}
	return d, err
}

func withoutParentheses(args []string) ([]string, error) {
	last := len(args) - 1
	if last < 0 || !strings.HasPrefix(args[0], "(") || !strings.HasSuffix(args[last], ")") {
		return nil, errors.New(`the condition of an "if" directive must be in parentheses`)
	}
	args[last] = strings.TrimSuffix(args[last], ")")
	if args[last] == "" {
		args = args[:last]
	}
	args[0] = args[0][1:]
	if args[0] == "" {
		args = args[1:]
	}
	return args, nil
}

var unescape = strings.NewReplacer(`\"`, `"`, `\'`, `'`, `\\`, `\`, `\t`, "\t", `\r`, "\r", `\n`, "\n")

func (p *parser) word() (string, error) {
	text := p.rest
	terminators := spaces + ";{"
	quoted := text[0] == '"' || text[0] == '\''
	if quoted {
		terminators = text[:1]
		text = text[1:]
	}
	i := 0
	for ; i < len(text) && strings.IndexByte(terminators, text[i]) < 0; i++ {
		if text[i] == '\\' || strings.HasPrefix(text[i:], "${") {
			i++
		}
	}
	i = min(i, len(text))
	p.rest = text[i:]
	if quoted {
		if len(p.rest) < 2 || strings.IndexByte(spaces+";{)", p.rest[1]) < 0 {
			return "", fmt.Errorf("the quoted string %.40q must be closed and followed by a space or a semicolon", text[:i])
		}
		p.rest = p.rest[1:]
	}
	return unescape.Replace(text[:i]), nil
}

// Pattern returns the regular expression of an if, a location or a rewrite, with Go's flag for ignoring case.
func (d Directive) Pattern() (pattern string, ok bool) {
	var operator string
	switch {
	case d.Name == "rewrite" && len(d.Args) > 0:
		return d.Args[0], true
	case d.Name == "if" && len(d.Args) == 3:
		operator = strings.TrimPrefix(d.Args[1], "!")
		pattern = d.Args[2]
	case d.Name == "location":
		operator, pattern = d.Location()
	}
	if operator == "~*" {
		pattern = "(?i)" + pattern
	}
	return pattern, operator == "~" || operator == "~*"
}

// Location returns the modifier and the path of a location. The path is "" if the arguments are wrong.
func (d Directive) Location() (modifier, path string) {
	modifiers := []string{"=", "~*", "~", "^~", ""}
	if len(d.Args) == 2 && slices.Contains(modifiers, d.Args[0]) {
		return d.Args[0], d.Args[1]
	}
	for _, modifier := range modifiers {
		if len(d.Args) == 1 && strings.HasPrefix(d.Args[0], modifier) {
			return modifier, d.Args[0][len(modifier):]
		}
	}
	return "", ""
}

// Walk visits the directives and those of their blocks.
func Walk(directives []Directive, visit func(Directive)) {
	for _, d := range directives {
		visit(d)
		Walk(d.Block, visit)
	}
}
