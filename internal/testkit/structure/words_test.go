package structure

import (
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"strings"
)

var wordRules = []rule{
	{
		name: "sentences are plain",
		why: `a reader should not have to guess the subject. Give every clause its noun (the pod, the client, the server), ` +
			`write "has no X" or "does not", and say which error the caller gets. See "Words" in docs/develop/adding.md.`,
		check: vaguePhrases,
		sample: map[string]string{
			"a/a.go":      source("// Whoever asks is told", "// so. If there", "// is none, the client waits.", `const c = "whoever"`),
			"a/DESIGN.md": "A file that is none.\nThere are none for those who wait.\nIt is nonetheless told something.\n",
		},
		want: []string{
			`a/DESIGN.md:1: says "is none"`, `a/DESIGN.md:2: says "those who"`,
			`a/a.go:3: says "told so"`, `a/a.go:3: says "whoever"`,
		},
	},
	{
		name:  "errors have one log key",
		why:   `an operator finds every error with one filter. Log an error under the key "error".`,
		check: errorKeys,
		sample: map[string]string{
			"a/a.go": source("func f() {",
				`log.Warn("m", "pod", pod, "error", err)`,
				`log.Warn("m", "err", x)`,
				`s.log.ErrorContext(ctx, "m", "cause", ctx.Err())`,
				`log.With("why", closeErr).Info("m", slog.String("reason", err.Error()))`,
				`t.Error("failed", err); log.Info("m", "output", stderr)`,
				"}"),
		},
		want: []string{
			`a/a.go:5: logs an error as "err"`, `a/a.go:6: logs an error as "cause"`,
			`a/a.go:7: logs an error as "reason"`, `a/a.go:7: logs an error as "why"`,
		},
	},
}

// vague matches the phrases that are ruled out, also across lines. A match that begins with "there" is allowed.
var vague = regexp.MustCompile(`(?i)\b(told\s+so|who\s+waits|(one|those)\s+who|whoever|(there\s+)?(is|are)\s+none)\b`)

func vaguePhrases(tr *tree) []string {
	var out []string
	search := func(name string, firstLine int, text string) {
		for _, at := range vague.FindAllStringIndex(text, -1) {
			if words := strings.Fields(strings.ToLower(text[at[0]:at[1]])); words[0] != "there" {
				line := firstLine + strings.Count(text[:at[0]], "\n")
				out = append(out, fmt.Sprintf("%s:%d: says %q", name, line, strings.Join(words, " ")))
			}
		}
	}
	for _, page := range tr.pages {
		search(page, 1, tr.read(page))
	}
	for _, f := range tr.files {
		for _, group := range f.ast.Comments {
			var lines []string
			for _, c := range group.List {
				lines = append(lines, strings.TrimPrefix(c.Text, "//"))
			}
			search(f.path, tr.fset.Position(group.Pos()).Line, strings.Join(lines, "\n"))
		}
	}
	return out
}

// firstKey is the index of the first attribute among the arguments of log/slog's functions.
var firstKey = map[string]int{
	"With": 0, "Any": 0, "String": 0, "Debug": 1, "Info": 1, "Warn": 1, "Error": 1,
	"DebugContext": 2, "InfoContext": 2, "WarnContext": 2, "ErrorContext": 2, "Log": 3,
}

func errorKeys(tr *tree) []string {
	var out []string
	for _, f := range tr.files {
		if f.test() {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				continue
			}
			first, logs := firstKey[lastName(call)]
			for i := first; logs && i+1 < len(call.Args); i++ {
				key, ok := call.Args[i].(*ast.BasicLit)
				if !ok || key.Kind != token.STRING || key.Value == `"error"` {
					continue
				}
				if key.Value == `"err"` || errorName.MatchString(lastName(call.Args[i+1])) {
					out = append(out, tr.at(key.Pos())+": logs an error as "+key.Value)
				}
			}
		}
	}
	return out
}

// errorName recognizes an error by its name, because the rules do not check types.
var errorName = regexp.MustCompile(`^errs?$|Err(or)?$`)

// lastName returns c for the expressions c, a.b.c and a.c(), and "" for any other.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.CallExpr:
		return lastName(e.Fun)
	}
	return ""
}
