package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/terminal"
)

func yesFlag(cmd *cobra.Command, yes *bool, usage string) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, usage)
}

// askYes fails unless a person at the terminal types yes.
func askYes(cmd *cobra.Command, question string) error {
	if !terminal.Interactive() {
		return errors.New("nothing was changed: say --yes to do it")
	}
	_, _ = fmt.Fprint(cmd.OutOrStdout(), question)
	answer, err := readLine(cmd.Context(), cmd.InOrStdin())
	if err != nil || strings.TrimSpace(answer) != "yes" {
		return errors.Join(errors.New("nothing was changed"), err)
	}
	return nil
}

// readLine reads one line, unless ctx ends before; then the read is left to the end of the process.
func readLine(ctx context.Context, in io.Reader) (string, error) {
	type line struct {
		text string
		err  error
	}
	got := make(chan line, 1)
	go func() {
		text, err := bufio.NewReader(in).ReadString('\n')
		got <- line{text, err}
	}()
	select {
	case l := <-got:
		return l.text, l.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
