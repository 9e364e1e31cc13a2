package nginxconf

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// format writes directives with every word in quotes.
func format(directives []Directive) string {
	var b strings.Builder
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	for _, d := range directives {
		words := append([]string{d.Name}, d.Args...)
		if d.Name == "if" {
			words = append(append([]string{"if", "("}, d.Args...), ")")
		}
		for _, word := range words {
			fmt.Fprintf(&b, `"%s" `, escape.Replace(word))
		}
		if d.Block == nil {
			b.WriteString(";")
		} else {
			b.WriteString("{" + format(d.Block) + "}")
		}
	}
	return b.String()
}

var texts = map[string]string{ // "" stands for an error
	"a b\t'c d';\r\n# e;\nf;":     `"a" "b" "c d" ;"f" ;`,
	`a "x;{#" b#c d} ${e}f;`:      `"a" "x;{#" "b#c" "d}" "${e}f" ;`,
	`a "\"\\" '\'' \.x\;y "\n";`:  `"a" "\"\\" "'" "\\.x\\;y" "` + "\n" + `" ;`,
	`if ($a = "") { return 1; }`:  `"if" "(" "$a" "=" "" ")" {"return" "1" ;}`,
	`if ( $a ~ ^/(b) ){}`:         `"if" "(" "$a" "~" "^/(b)" ")" {}`,
	`location /a{if ($b){c;}} d;`: `"location" "/a" {"if" "(" "$b" ")" {"c" ;}}"d" ;`,

	"a": "", "a {": "", "a; }": "", "a { b }": "", ";": "", `a "b;`: "", `a "b"c;`: "", `a \`: "", "if $a {}": "", "if () {": "",
	"a { b { c {} } }": "", "a_by_lua_block { }": "", strings.Repeat("a;", MaxBytes): "",
}

func TestParse(t *testing.T) {
	for text, want := range texts {
		if directives, err := Parse(text); format(directives) != want || (err != nil) != (want == "") {
			t.Errorf("%.60q: got %s and %v, want %s", text, format(directives), err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range texts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		directives, err := Parse(text)
		Walk(directives, func(d Directive) { d.Pattern() })
		if written := format(directives); err == nil && len(written) <= MaxBytes {
			if again, err := Parse(written); !reflect.DeepEqual(again, directives) {
				t.Errorf("%s is read as %s: %v", written, format(again), err)
			}
		}
	})
}
