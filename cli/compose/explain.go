package compose

import (
	"regexp"
	"strings"
)

// rewording replaces a message of compose-go that speaks of its own internals. The replacement may refer to the pattern's groups.
type rewording struct {
	pattern     *regexp.Regexp
	replacement string
}

func reword(pattern, replacement string) rewording {
	return rewording{regexp.MustCompile("^" + pattern + "$"), replacement}
}

const (
	castFailure  = `error while interpolating (\S+): failed to cast to expected type: `
	durationKeys = `(?:interval|timeout|period|delay|monitor|window)`
)

// rewordings are tried in order. compose-go has no error types, so only the texts tell its errors apart.
var rewordings = []rewording{
	reword(castFailure+`strconv\.(?:Atoi|ParseInt): parsing (".*"): invalid syntax`, `$1 must be a whole number, not $2: correct the value`),
	reword(castFailure+`strconv\.ParseFloat: parsing (".*"): invalid syntax`, `$1 must be a number, not $2: correct the value`),
	reword(castFailure+`invalid boolean: (.*)`, `$1 must be true or false, not "$2": correct the value`),
	reword(`(\S+) invalid size: '(.*)'`, `$1 must be a size, not "$2": write a number and a unit, such as 512m or 2g`),
	reword(`(\S+) time: .*duration (".*")`, `$1 must be a duration, not $2: write a number and a unit, such as 30s or 1m30s`),
	reword(`(\S+`+durationKeys+`) must be a string`, `$1 must be a duration: add a unit, as in 30s or 1m30s`),
	reword(`(\S+) invalid command line string`, `$1 has a quote that is not closed, or shell syntax: close the quote, or use sh -c`),
	reword(`(\S+\.(?:command|entrypoint)) must be a null`, `$1 must be a string or a list: put the command in quotes`),
	reword(`(\S+) must be a array`, `$1 must be a list: begin each item with "- " on a line of its own`),
	reword(`(\S+) must be a mapping`, `$1 must be a mapping: write "KEY: VALUE" on indented lines below it`),
	reword(`(\S+)\.\[\d+\]: unexpected type map\[.*`, `an item of $1 must be a string: write NAME=VALUE, in quotes if it contains ": "`),
	reword(`(`+sections+`) additional properties '(.*)' not allowed`,
		`"$2" is not a valid name in $1: use only letters, digits, dots, dashes and underscores`),
}

const sections = `services|volumes|networks|secrets|configs`

var (
	framing = regexp.MustCompile(`^validating .*?: |^decoding failed.*|: invalid compose project$`)
	// decoderPath matches the spelling 'services[web].image' of the key services.web.image.
	decoderPath  = regexp.MustCompile(`^'(\w+)\[([^\]]+)\]([^']*)'`)
	keyPath      = regexp.MustCompile(`\b(?:` + sections + `)[.\[][^\s:']+`)
	wholeSection = regexp.MustCompile(`^(` + sections + `) (?:additional properties '([^']*)'|must be)`)
	serviceName  = regexp.MustCompile(`(?:service|reference:)\s+"?([\w.-]+)`)
)

// explain reports an error from compose-go, at the key that the error's text mentions.
func (r *report) explain(err error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			r.explain(err)
		}
		return
	}
	text := err.Error()
	advice := "correct the file"
	switch {
	case strings.Contains(text, "invalid interpolation format"):
		text, _, _ = strings.Cut(text, ".\n") // the rest shows the value
		advice = "write $$ for a $"
	case strings.Contains(text, "required variable"):
		advice = "set it in .env or in the shell"
		r.dropUnsetNote(text)
	case strings.Contains(text, "project name"):
		advice = "give the project a name, such as \"name: shop\""
	}
	text = strings.Join(strings.Fields(framing.ReplaceAllString(text, "")), " ")
	text = decoderPath.ReplaceAllString(text, "$1.$2$3")
	at := r.mentionedKey(text).find().position
	for _, w := range rewordings {
		if w.pattern.MatchString(text) {
			r.rejectAt(at, "%s", w.pattern.ReplaceAllString(text, w.replacement))
			return
		}
	}
	r.rejectAt(at, "%s: %s", text, advice)
}

// mentionedKey returns the key that a message of compose-go is about, or else the top level.
func (r *report) mentionedKey(text string) key {
	if found := wholeSection.FindStringSubmatch(text); found != nil {
		return r.top(found[1], found[2])
	}
	if path := keyPath.FindString(text); path != "" {
		return r.top(strings.FieldsFunc(path, func(c rune) bool { return strings.ContainsRune(".[]", c) })...)
	}
	if found := serviceName.FindStringSubmatch(text); found != nil {
		return r.top("services", found[1])
	}
	return r.top()
}
