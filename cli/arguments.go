package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// arguments checks the number of a command's arguments against their names, which are written as in a usage line:
// [NAME] is optional, and NAME... may be repeated. For a command with subcommands, an extra argument is reported as
// a mistyped subcommand.
func arguments(names ...string) cobra.PositionalArgs {
	repeats := len(names) > 0 && strings.HasSuffix(names[len(names)-1], "...")
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) && !strings.HasPrefix(names[len(args)], "[") {
			return usageError(cmd, "missing argument "+strings.TrimSuffix(names[len(args)], "..."))
		}
		if len(args) <= len(names) || repeats {
			return nil
		}
		if cmd.HasAvailableSubCommands() {
			return unknownCommand(cmd, args[0])
		}
		return usageError(cmd, fmt.Sprintf("unexpected argument %q", args[len(names)]))
	}
}

// usageError returns the problem, followed by the command's usage line.
func usageError(cmd *cobra.Command, problem string) error {
	return fmt.Errorf("%s\nUsage: %s\nFor flags and examples, run: %s --help", problem, cmd.UseLine(), cmd.CommandPath())
}

// unknownCommand suggests the subcommands that resemble the typed word. If there is none, it shows how to find them all.
func unknownCommand(parent *cobra.Command, typed string) error {
	message := fmt.Sprintf("unknown command %q for %q\n", typed, parent.CommandPath())
	similar := similarCommands(parent, typed)
	switch {
	case len(similar) > 0:
		message += "Did you mean " + strings.Join(similar, " or ") + "?\n"
	case parent.HasParent():
		message += "Available commands: " + strings.Join(subcommandNames(parent), ", ") + "\n"
	}
	return errors.New(message + "To see what each command does, run: " + parent.CommandPath() + " --help")
}

// similarCommands prefers a synonym to a similar spelling, so that "uninstall" leads to reset and not to install.
func similarCommands(parent *cobra.Command, typed string) []string {
	for _, cmd := range parent.Commands() {
		if slices.Contains(cmd.SuggestFor, typed) {
			return []string{cmd.Name()}
		}
	}
	parent.SuggestionsMinimumDistance = 2
	return parent.SuggestionsFor(typed)
}

func subcommandNames(parent *cobra.Command) []string {
	var names []string
	for _, cmd := range parent.Commands() {
		if cmd.IsAvailableCommand() {
			names = append(names, cmd.Name())
		}
	}
	return names
}

// mistypedSubcommand returns an error if cmd was given a word that is not one of its subcommands. It is for the cases in
// which cobra does not check the arguments: after --help, and after an invalid flag.
func mistypedSubcommand(cmd *cobra.Command) error {
	if !cmd.HasAvailableSubCommands() || cmd.Flags().NArg() == 0 {
		return nil
	}
	word := cmd.Flags().Arg(0)
	for _, sub := range cmd.Commands() {
		if sub.Name() == word || sub.HasAlias(word) { // as in holt --help volume, where cobra does not look past the flag
			return nil
		}
	}
	return unknownCommand(cmd, word)
}

// flagError reports a mistyped subcommand in preference to its flags, which the parent command does not know.
func flagError(cmd *cobra.Command, err error) error {
	if mistyped := mistypedSubcommand(cmd); mistyped != nil {
		return mistyped
	}
	return usageError(cmd, err.Error())
}

// showHelp is the RunE of a command that only groups subcommands. Without a RunE, cobra would not check the arguments, so
// a mistyped subcommand would succeed.
func showHelp(cmd *cobra.Command, _ []string) error { return cmd.Help() }
