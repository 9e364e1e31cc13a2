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

// askYes asks for confirmation, and returns an error unless the user types yes at a terminal.
func askYes(cmd *cobra.Command, question string) error {
	if !terminal.Interactive() {
		return errors.New("nothing was changed, because there is no terminal to ask for confirmation; pass --yes to proceed")
	}
	_, _ = fmt.Fprint(cmd.OutOrStdout(), question) // without the prompt, the user still has to type yes
	answer, err := readLine(cmd.Context(), cmd.InOrStdin())
	if err != nil || strings.TrimSpace(answer) != "yes" {
		return errors.Join(errors.New("nothing was changed"), err)
	}
	return nil
}

// readLine reads one line, or returns early when ctx is done. A read cannot be interrupted, so in that case its goroutine
// stays blocked until the process exits.
func readLine(ctx context.Context, in io.Reader) (string, error) {
	type line struct {
		text string
		err  error
	}
	result := make(chan line, 1)
	go func() {
		text, err := bufio.NewReader(in).ReadString('\n')
		result <- line{text, err}
	}()
	select {
	case l := <-result:
		return l.text, l.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
