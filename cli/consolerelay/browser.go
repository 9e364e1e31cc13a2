package consolerelay

import (
	"context"
	"errors"
	"fmt"
	"html"
	"os"
	"os/exec"
	"runtime"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/internal/sleep"
)

// OpenBrowser shows the link in the user's browser. Other users can read a command line, so the browser gets a private file
// that redirects. OpenBrowser removes that file and returns when the link expires, the browser fails or ctx ends.
func OpenBrowser(ctx context.Context, link string) error {
	program, err := browser()
	if err != nil {
		return err
	}
	file, err := os.CreateTemp(redirectDir(), "holt-console-*.html")
	if err != nil {
		return err
	}
	// If the file cannot be removed, it only holds a link that soon expires.
	defer os.Remove(file.Name())
	_, err = fmt.Fprintf(file, `<!doctype html><title>Holt</title><meta http-equiv="refresh" content="0;url=%s">`, html.EscapeString(link))
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	// If the browser fails, its error cancels the wait and is returned as the context's cause.
	waiting, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	go func() {
		if err := exec.Command(program[0], append(program[1:], file.Name())...).Run(); err != nil {
			fail(fmt.Errorf("%s: %w", program[0], err))
		}
	}()
	// sleep.For returns true once the link has expired. Neither that nor a canceled ctx is an error.
	if sleep.For(waiting, gate.CodeLifetime) || ctx.Err() != nil {
		return nil
	}
	return context.Cause(waiting)
}

func browser() ([]string, error) {
	switch {
	case os.Getenv("BROWSER") != "":
		return []string{os.Getenv("BROWSER")}, nil
	case runtime.GOOS == "darwin":
		return []string{"open"}, nil
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}, nil
	case os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "":
		return nil, errors.New("this terminal has no display")
	}
	return []string{"xdg-open"}, nil
}

// redirectDir is the home directory on a machine with snaps, because a browser in a snap has its own /tmp.
func redirectDir() string {
	if _, err := os.Stat("/snap/bin"); err == nil {
		return os.Getenv("HOME")
	}
	return os.TempDir()
}
