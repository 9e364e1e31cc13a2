package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holt-project/holt/internal/testkit"
)

// allCommands returns the root and every command below it that has a help page.
func allCommands() []*cobra.Command {
	root := newRoot()
	root.InitDefaultHelpCmd()
	commands := []*cobra.Command{root}
	for i := 0; i < len(commands); i++ {
		for _, sub := range commands[i].Commands() {
			if !sub.Hidden {
				commands = append(commands, sub)
			}
		}
	}
	return commands
}

// wordsOf returns the arguments that select the command, followed by more.
func wordsOf(cmd *cobra.Command, more ...string) []string {
	return append(strings.Fields(cmd.CommandPath())[1:], more...)
}

// exampleCalls returns the arguments of each call of holt in an example.
func exampleCalls(example string) [][]string {
	var calls [][]string
	for line := range strings.Lines(example) {
		_, call, found := strings.Cut(line, "holt ")
		if !found || strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		if end := strings.IndexAny(call, "|>)"); end >= 0 {
			call = call[:end]
		}
		calls = append(calls, strings.Fields(call))
	}
	return calls
}

// parseCall checks a command line as cobra would before it runs the command, and returns the command's path.
func parseCall(args []string) (string, error) {
	root := newRoot()
	root.InitDefaultHelpCmd()
	cmd, rest, err := root.Find(args)
	if err != nil || cmd.DisableFlagParsing {
		return cmd.CommandPath(), err
	}
	if err := cmd.ParseFlags(rest); err != nil {
		return "", err
	}
	if err := cmd.ValidateFlagGroups(); err != nil {
		return "", err
	}
	return cmd.CommandPath(), cmd.ValidateArgs(cmd.Flags().Args())
}

func TestEveryCommandHasAValidExample(t *testing.T) {
	for _, cmd := range allCommands() {
		shown := false
		for _, args := range exampleCalls(cmd.Example) {
			path, err := parseCall(args)
			if err != nil {
				t.Errorf("%s: the example holt %s is invalid: %v", cmd.CommandPath(), strings.Join(args, " "), err)
			}
			shown = shown || strings.HasPrefix(path, cmd.CommandPath())
		}
		if !shown {
			t.Errorf("%s has no example of itself", cmd.CommandPath())
		}
	}
	for verb := range strings.FieldsSeq(kubectlVerbs) {
		if kubectlExamples[verb] == "" {
			t.Errorf("kubectlExamples lacks %s", verb)
		}
	}
}

func TestFlagsAreAlikeEverywhere(t *testing.T) {
	shorthands := map[string]string{"yes": "y", "namespace": "n", "output": "o", "all-namespaces": "A"}
	for _, cmd := range allCommands() {
		if (cmd.Flag("kubeconfig") == nil) != (cmd.Flag("context") == nil) {
			t.Errorf("%s must have both --kubeconfig and --context, or neither", cmd.CommandPath())
		}
		cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			name := cmd.CommandPath() + " --" + flag.Name
			if want, ok := shorthands[flag.Name]; ok && flag.Shorthand != want {
				t.Errorf("%s lacks the shorthand -%s", name, want)
			}
			if _, ours := flag.Value.(*durationValue); flag.Value.Type() == "duration" && !ours {
				t.Errorf("%s does not accept days; use durationFlag", name)
			}
			if flag.Name == "namespace" && flag.DefValue != "" {
				t.Errorf("%s has a default, which hides the context's namespace", name)
			}
			_, completes := cmd.GetFlagCompletionFunc(flag.Name)
			if slices.Contains([]string{"namespace", "context", "node", "output"}, flag.Name) && !completes {
				t.Errorf("%s has no completion", name)
			}
		})
	}
}

func TestEveryListHasBothNamesAndJSON(t *testing.T) {
	for _, cmd := range allCommands() {
		if cmd.Name() != "list" && cmd.Name() != "ls" {
			continue
		}
		if cmd.Name() != "list" || !cmd.HasAlias("ls") || cmd.Flag("output") == nil {
			t.Errorf("%s must be called list, and have the alias ls and the flag -o", cmd.CommandPath())
		}
	}
}

// withoutJSON lists the commands that have no report to print, and therefore no -o.
var withoutJSON = []string{
	// These keep running.
	"server", "agent", "console",
	// The output of these is a file or a script.
	"debug", "kubeconfig", "keys export", "keys unseal", "volume export", "volume dump", "help",
	"completion bash", "completion zsh", "completion fish", "completion powershell",
	// These print their progress or instructions, and the exit code is the result.
	"install", "reset", "upgrade", "rotate", "deploy", "up", "down", "agent shutdown", "server recover", "server restore",
	"project deploy", "project update", "project rollback", "project stop", "project start", "project remove", "project run",
	"gateway install", "image pull", "image import", "image rm",
	"volume install-snapshots", "volume move", "volume import", "volume promote", "volume adopt", "volume discard",
	"volume trash on", "volume trash off", "volume trash empty", "volume restore", "volume forget", "namespace forget",
	"namespace trash empty",
	"namespace restore",
	"host kill", "host stop", "host start", "host pause", "host resume", "host cut", "host heal",
}

// groupsThatReport lists the commands that have subcommands, but also report something themselves.
var groupsThatReport = []string{"volume trash", "namespace trash"}

func TestEveryCommandThatReportsHasJSON(t *testing.T) {
	for _, cmd := range allCommands() {
		name := strings.Join(wordsOf(cmd), " ")
		showsOnlyHelp := cmd.HasAvailableSubCommands() && !slices.Contains(groupsThatReport, name)
		isExempt := cmd.DisableFlagParsing || showsOnlyHelp || slices.Contains(withoutJSON, name)
		hasJSON := cmd.Flag("output") != nil
		if hasJSON == isExempt {
			t.Errorf("%s must either use outputFlag or be listed in withoutJSON", cmd.CommandPath())
		}
	}
}

func TestEveryOutputFlagRejectsOtherFormats(t *testing.T) {
	for _, cmd := range allCommands() {
		if cmd.Flag("output") == nil {
			continue
		}
		testkit.Must(t, cmd.Flags().Set("output", "yaml"))
		if cmd.PreRunE == nil || fmt.Sprint(cmd.PreRunE(cmd, nil)) != `unsupported output format "yaml"; use json` {
			t.Errorf("%s does not use outputFlag", cmd.CommandPath())
		}
	}
}

func TestEveryCommandExplainsWrongArguments(t *testing.T) {
	for _, cmd := range allCommands() {
		if cmd.DisableFlagParsing || cmd.HasAvailableSubCommands() || cmd.Name() == "help" {
			continue
		}
		if cmd.Args == nil {
			t.Errorf("%s does not check its arguments", cmd.CommandPath())
			continue
		}
		for _, args := range [][]string{nil, {"a", "b", "c"}} {
			err := cmd.Args(cmd, args)
			if err != nil && !strings.Contains(err.Error(), "\nUsage: "+cmd.UseLine()) {
				t.Errorf("%s %q: the error lacks the usage line: %v", cmd.CommandPath(), args, err)
			}
		}
	}
}

func TestEveryMistypedSubcommandGetsASuggestion(t *testing.T) {
	for _, cmd := range allCommands() {
		for _, name := range subcommandNames(cmd) {
			typo := name + "x"
			for _, args := range [][]string{
				wordsOf(cmd, typo), wordsOf(cmd, typo, "--help"), wordsOf(cmd, typo, "--no-such-flag"), append([]string{"help"}, wordsOf(cmd, typo)...),
			} {
				out, err := holt(args...)
				_, suggestions, _ := strings.Cut(fmt.Sprint(err), "Did you mean ")
				if out != "" || !strings.Contains(suggestions, name) {
					t.Errorf("holt %s: %v\n%s", args, err, out)
				}
			}
		}
	}
	if _, err := holt("uninstall"); !strings.Contains(fmt.Sprint(err), "Did you mean reset?") {
		t.Errorf("holt uninstall: %v", err)
	}
	for _, line := range []string{"--help volume", "--help help", "image --help ls"} {
		if out, err := holt(strings.Fields(line)...); err != nil || !strings.Contains(out, "Usage:") {
			t.Errorf("holt %s: %v\n%s", line, err, out)
		}
	}
}

func TestVersionFlag(t *testing.T) {
	if out, err := holt("--version"); err != nil || out != "holt "+version+"\n" {
		t.Errorf("%q, %v", out, err)
	}
}

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "90s": 90 * time.Second, "1d": 24 * time.Hour, "1d12h": 36 * time.Hour, "0.5d": 12 * time.Hour, "-1d1h": -25 * time.Hour,
	} {
		if got, err := parseDuration(text); err != nil || got != want {
			t.Errorf("%q: got %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "1", "d", ".d", "1w", "1d2", "1d-1h", "1d1d", "1h1d", "106752d", "106751d24h"} {
		if got, err := parseDuration(text); err == nil {
			t.Errorf("%q is accepted as %s", text, got)
		}
	}
}

func TestConfigurationAcceptsDays(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.yaml")
	testkit.Must(t, os.WriteFile(file, []byte("snapshot-interval: 1d12h"), 0o600))
	server := newServer()
	testkit.Must(t, fromFile(server, file))
	if got := flagValue(server, "snapshot-interval"); got != "36h0m0s" {
		t.Errorf("snapshot-interval is %s", got)
	}
}

func TestInstallSavesEachUseOfARepeatedFlag(t *testing.T) {
	const name = "eviction-soft-grace-period"
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	settings := map[string]any{}
	addSettings(flags, settings)
	testkit.Must(t, flags.Set(name, "memory.available=90s"))
	testkit.Must(t, flags.Set(name, "nodefs.available=1d12h"))
	if got := settings[name]; got != "memory.available=90s,nodefs.available=1d12h" {
		t.Errorf("holt install saves %v", got)
	}
}

func TestSoftGracePeriodsAcceptDays(t *testing.T) {
	const name = "eviction-soft-grace-period"
	const want = "memory.available=90s,nodefs.available=36h0m0s,pid.available=bad"
	file := filepath.Join(t.TempDir(), "agent.yaml")
	testkit.Must(t, os.WriteFile(file, []byte(name+": [memory.available=90s, nodefs.available=1d12h, pid.available=bad]"), 0o600))
	agent := newAgent()
	testkit.Must(t, fromFile(agent, file))
	if got := flagValue(agent, name); got != "["+want+"]" {
		t.Errorf("%s is %s", name, got)
	}
	if help := agent.Flags().FlagUsages(); strings.Contains(help, agent.Flag(name).Usage+" (default") {
		t.Errorf("the help shows a default for --%s", name)
	}
}
