package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
)

func main() {
	harness.Main("chaos", func(ctx context.Context) error {
		s, err := parse(os.Args[1:])
		if err != nil {
			return err
		}
		if err := chaos(ctx, s); err != nil {
			return fmt.Errorf("seed %d: %w", s.seed, err)
		}
		fmt.Printf("seed %d: no violation, and nothing is left over\n", s.seed)
		return nil
	})
}

// settings are the command's flags.
type settings struct {
	seed     uint64
	length   time.Duration
	schedule *schedule
	folder   string
}

func parse(args []string) (s settings, err error) {
	flags := flag.NewFlagSet("chaos", flag.ContinueOnError)
	flags.DurationVar(&s.length, "for", 10*time.Minute, "how long new steps begin")
	flags.Uint64Var(&s.seed, "seed", 0, "of the schedule; 0 makes one up")
	flags.StringVar(&s.folder, "out", "bin/chaos", "the folder for the image of PostgreSQL, and for the logs of a run that fails")
	only := flags.String("only", "", "make only these kinds of faults, with commas between them")
	if err := flags.Parse(args); err != nil {
		return s, err
	}
	if flags.NArg() > 0 || s.length <= 0 {
		return s, errors.New("usage: chaos [-for TIME] [-seed N] [-only KIND,...] [-out FOLDER]")
	}
	if s.seed == 0 {
		s.seed = uint64(rand.Uint32())
	}
	s.schedule, err = newSchedule(s.seed, *only)
	return s, err
}

func chaos(ctx context.Context, s settings) (err error) {
	var told bytes.Buffer
	out := io.MultiWriter(os.Stdout, &told)
	fmt.Fprintln(out, "seed", s.seed)
	programs, err := harness.FindPrograms()
	if err != nil {
		return err
	}
	place, err := newPlace(ctx, programs.Holt)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, place.remove()) }()
	if programs, err = copyPrograms(programs, s.folder, place.folder); err != nil {
		return err
	}
	c, err := harness.Up(ctx, programs, place.name, harness.Size{Servers: servers, Agents: 1, Combined: true}, nil)
	if err != nil {
		return err
	}
	if err = suffer(ctx, c, s, place.folder, out); err != nil {
		logs := filepath.Join(s.folder, fmt.Sprintf("seed-%d-%s", s.seed, time.Now().Format("0102-150405")))
		fmt.Fprintln(&told, err)
		err = errors.Join(err, keepLogs(context.WithoutCancel(ctx), c, logs, told.Bytes()), errors.New("schedule and logs are in "+logs))
	}
	return errors.Join(err, c.Down(context.WithoutCancel(ctx)))
}

// copyPrograms gives the run its own holt and its own images, so a build during the run changes nothing.
func copyPrograms(p harness.Programs, cache, folder string) (harness.Programs, error) {
	own := p
	own.Holt = filepath.Join(folder, "holt")
	own.Images = filepath.Join(folder, "images")
	spec, err := debianimage.Postgres()
	if err := errors.Join(err, os.MkdirAll(cache, 0o755), os.Mkdir(own.Images, 0o755)); err != nil {
		return p, err
	}
	postgres := filepath.Join(cache, "postgres.tar")
	if err := debianimage.Refresh(postgres, spec); err != nil {
		return p, err
	}
	err = copyFile(p.Holt, own.Holt, 0o755)
	for _, image := range []string{postgres, filepath.Join(p.Images, "whoami.tar"), filepath.Join(p.Images, "toolbox.tar")} {
		err = errors.Join(err, copyFile(image, filepath.Join(own.Images, filepath.Base(image)), 0o644))
	}
	return own, err
}

func copyFile(from, to string, mode os.FileMode) error {
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, mode)
}

// keepLogs saves the run's output, the logs of the hosts and of the database, and the objects if a server answers.
func keepLogs(ctx context.Context, c *harness.Cluster, folder string, told []byte) error {
	ctx, cancel := context.WithTimeout(ctx, 4*requestTimeout)
	defer cancel()
	err := errors.Join(os.MkdirAll(folder, 0o755), os.WriteFile(filepath.Join(folder, "run.txt"), told, 0o644))
	for _, h := range hostsOf(c) {
		err = errors.Join(err, copyFile(c.Local.LogFile(h.Name), filepath.Join(folder, h.Name+".log"), 0o644))
	}
	for file, args := range map[string][]string{
		"events.txt":   {"get", "events", "-A", "-o", "custom-columns=:lastTimestamp,:involvedObject.name,:reason,:message", "--sort-by=lastTimestamp"},
		"objects.yaml": {"get", "nodes,pods,jobs,pvc,endpointslices", "-o", "yaml"},
		"postgres.log": {"logs", "db-0"},
	} {
		text, failure := c.Kubectl(ctx, append(args, "-n", namespace)...)
		if failure != nil {
			text += failure.Error()
		}
		err = errors.Join(err, os.WriteFile(filepath.Join(folder, file), []byte(text), 0o644))
	}
	return err
}
