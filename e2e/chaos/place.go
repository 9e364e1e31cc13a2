package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

const namePrefix = "chaos-"

// lastPlace numbers the places of this process.
var lastPlace atomic.Int32

// place is the name of a run's cluster and its temporary folder. A process of its own removes both when the run ends,
// also by kill -9.
type place struct {
	name, folder string
	cleaner      *exec.Cmd
	running      io.Closer // the cleaner waits as long as this is open
}

// newPlace first removes the clusters of runs whose cleaner was killed too.
func newPlace(ctx context.Context, holt string) (*place, error) {
	if err := harness.RemoveLeftovers(ctx, namePrefix); err != nil {
		return nil, err
	}
	p := &place{name: fmt.Sprintf("%s%d-%d", namePrefix, os.Getpid(), lastPlace.Add(1))}
	p.folder = filepath.Join(os.TempDir(), "holt-"+p.name)
	p.cleaner = exec.Command("/bin/sh", "-c", `cat; "$1" down --name "$2"; rm -rf "$3"`, "cleaner", holt, p.name, p.folder)
	p.cleaner.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	var err error
	if p.running, err = p.cleaner.StdinPipe(); err != nil {
		return nil, err
	}
	if err := p.cleaner.Start(); err != nil {
		return nil, err
	}
	return p, os.Mkdir(p.folder, 0o700)
}

// remove returns an error if anything of the run is left on the machine.
func (p *place) remove() error {
	return errors.Join(p.running.Close(), p.cleaner.Wait(), awaitNothingLeft(p.name))
}

// awaitNothingLeft waits, because the kernel frees loop devices late.
func awaitNothingLeft(name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return harness.Await(ctx, "nothing is left on the machine", func(context.Context) error { return nothingLeft(name) })
}

func nothingLeft(name string) error {
	inv, err := localcluster.TakeInventory()
	temporary, _ := filepath.Glob(filepath.Join(os.TempDir(), "holt-"+name)) // the pattern is valid
	all := slices.Concat(inv.Processes, inv.Namespaces, inv.Mounts, inv.Loops, inv.Cgroups, inv.Tables, inv.Files, temporary)
	ours := regexp.MustCompile(regexp.QuoteMeta(name) + `\b`)
	if left := slices.DeleteFunc(all, func(line string) bool { return !ours.MatchString(line) }); len(left) > 0 {
		return fmt.Errorf("%d things are left, such as %s", len(left), left[0])
	}
	return err
}
