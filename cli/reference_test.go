package cli

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var rewrite = flag.Bool("rewrite", false, "write the generated part of the reference pages")

const generatedBelow = "<!-- The rest is generated: go test ./cli -run Reference -rewrite -->\n"

func TestReferencePagesAreCurrent(t *testing.T) {
	for page, want := range map[string]string{
		"../docs/reference/cli.md":           commandReference(newRoot()),
		"../docs/reference/configuration.md": keyReference(newServer()) + keyReference(newAgent()),
	} {
		content, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		introduction, got, found := strings.Cut(string(content), generatedBelow)
		switch {
		case !found:
			t.Errorf("%s lacks the line %q", page, generatedBelow)
		case *rewrite:
			if err := os.WriteFile(page, []byte(introduction+generatedBelow+want), 0o644); err != nil {
				t.Fatal(err)
			}
		case got != want:
			t.Errorf("%s is out of date; run go test ./cli -run Reference -rewrite (-page +code):\n%s", page, gocmp.Diff(got, want))
		}
	}
}

func TestEveryCommandHasAGroup(t *testing.T) {
	for _, cmd := range newRoot().Commands() {
		if cmd.GroupID == "" && cmd.Name() != "version" {
			t.Errorf("holt %s has no group, so holt --help does not list it by its task", cmd.Name())
		}
	}
}

func commandReference(root *cobra.Command) string {
	var index, sections strings.Builder
	index.WriteString("\n| task | commands |\n|---|---|\n")
	for _, group := range append(root.Groups(), &cobra.Group{}) {
		var links []string
		for _, cmd := range root.Commands() {
			switch {
			case cmd.GroupID != group.ID:
			case slices.Contains(strings.Fields(kubectlVerbs), cmd.Name()):
				links = append(links, cmd.Name())
			default:
				links = append(links, fmt.Sprintf("[%s](#holt-%[1]s)", cmd.Name()))
				writeCommand(&sections, cmd)
			}
		}
		fmt.Fprintf(&index, "| %s | %s |\n", cmp.Or(group.ID, "Other"), strings.Join(links, ", "))
	}
	return index.String() + sections.String()
}

// writeCommand writes the sections of a command and of its subcommands.
func writeCommand(w *strings.Builder, cmd *cobra.Command) {
	level := strings.Repeat("#", len(strings.Fields(cmd.CommandPath())))
	fmt.Fprintf(w, "\n%s %s\n\n```text\n%s\n\nUsage: %s\n", level, cmd.CommandPath(), cmp.Or(cmd.Long, cmd.Short), cmd.UseLine())
	if cmd.HasExample() {
		fmt.Fprintf(w, "\nExamples:\n%s\n", cmd.Example)
	}
	w.WriteString("```\n")
	if cmd.Flag("config") != nil {
		fmt.Fprintf(w, "\nIts flags are the [configuration keys](configuration.md#holt-%s).\n", cmd.Name())
	} else {
		w.WriteString(flagTable("flag", "--", cmd.LocalFlags(), cmd.InheritedFlags()))
	}
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			writeCommand(w, sub)
		}
	}
}

func keyReference(cmd *cobra.Command) string {
	cmd.Flag("config").Hidden = true // the only flag that a file cannot set
	return "\n## holt " + cmd.Name() + "\n" + flagTable("key", "", cmd.Flags())
}

var (
	typeNames = map[string]string{"": "bool", "strings": "list", "stringArray": "list", "stringToString": "list"}
	asText    = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`, "$", `\$`, "[", `\[`)
)

// flagTable returns a table with a row for each visible flag, or nothing if the sets have no such flag.
func flagTable(heading, prefix string, sets ...*pflag.FlagSet) string {
	var rows strings.Builder
	for _, set := range sets {
		set.VisitAll(func(f *pflag.Flag) {
			if f.Hidden {
				return
			}
			name := "`" + prefix + f.Name + "`"
			if f.Shorthand != "" {
				name += ", `-" + f.Shorthand + "`"
			}
			value := strings.Trim(f.DefValue, "[]")
			if f.Value.Type() == "duration" {
				value = f.Value.String() // with its unit, even if it is zero
			}
			if value != "" {
				value = "`" + value + "`"
			}
			kind, usage := pflag.UnquoteUsage(f)
			fmt.Fprintf(&rows, "| %s | %s | %s | %s |\n", name, cmp.Or(typeNames[kind], kind), value, asText.Replace(usage))
		})
	}
	if rows.Len() == 0 {
		return ""
	}
	return "\n| " + heading + " | type | default | meaning |\n|---|---|---|---|\n" + rows.String()
}
