package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/chaos/operator"
	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
)

func main() {
	harness.Main("chaos", func(ctx context.Context) error {
		s, err := parse(os.Args[1:])
		if err != nil {
			return err
		}
		if s.schedule != nil {
			err = chaos(ctx, s)
		}
		if err == nil && s.withOperator {
			_, err = operate(ctx, s)
		}
		if err != nil {
			return fmt.Errorf("seed %d: %w", s.seed, err)
		}
		fmt.Printf("seed %d: no violation, and nothing is left over\n", s.seed)
		return nil
	})
}

// The values of the flag -run.
const (
	faultsRun   = "faults"
	operatorRun = "operator"
)

// settings are the command's flags.
type settings struct {
	seed   uint64
	length time.Duration
	folder string
	out    io.Writer
	// binary replaces bin/holt, unless it is empty.
	binary string
	// volumeBackups is false for a binary from before the flag --backup-to.
	volumeBackups bool
	// schedule is nil if the run with faults is left out.
	schedule *schedule

	// The rest is for the operator's run. Without any actions, it uses all.
	withOperator bool
	actions      []string
	settle       time.Duration
	keepGoing    bool
}

func parse(args []string) (s settings, err error) {
	s.out = os.Stdout
	flags := flag.NewFlagSet("chaos", flag.ContinueOnError)
	flags.DurationVar(&s.length, "for", 10*time.Minute, "how long new steps begin, in each run")
	flags.Uint64Var(&s.seed, "seed", 0, "of the schedule; 0 makes one up")
	flags.StringVar(&s.folder, "out", "bin/chaos", "the folder for the image of PostgreSQL, and for the logs of a run that fails")
	flags.StringVar(&s.binary, "binary", "", "test this holt binary, such as an older release, instead of bin/holt")
	flags.DurationVar(&s.settle, "settle", time.Minute, "how long a rule of the operator's run may stay broken after a step")
	flags.BoolVar(&s.keepGoing, "keep-going", false, "continue the operator's run after a violation, and count the kinds")
	only := flags.String("only", "", "use only these faults and actions, with commas between them")
	run := flags.String("run", "", "start only one of the two runs: faults or operator")
	if err := flags.Parse(args); err != nil {
		return s, err
	}
	if flags.NArg() > 0 || s.length <= 0 || !slices.Contains([]string{"", faultsRun, operatorRun}, *run) {
		return s, errors.New("usage: chaos [-run faults|operator] [-for TIME] [-seed N] [-only KIND,...] [-out FOLDER] " +
			"[-binary FILE] [-settle TIME] [-keep-going]")
	}
	if s.seed == 0 {
		s.seed = uint64(rand.Uint32())
	}
	if s.volumeBackups, err = canBackUpVolumes(s.binary); err != nil {
		return s, err
	}
	err = s.selectRuns(*run, *only)
	return s, err
}

// canBackUpVolumes does not ask bin/holt, so that its backups can never go untested by mistake.
func canBackUpVolumes(binary string) (bool, error) {
	if binary == "" {
		return true, nil
	}
	path, err := filepath.Abs(binary)
	if err != nil {
		return false, err
	}
	help, err := exec.Command(path, "volume", "--help").Output()
	if err != nil {
		return false, fmt.Errorf("%s volume --help: %w", binary, err)
	}
	return bytes.Contains(help, []byte("  backups ")), nil
}

// selectRuns gives each run the names in only that it knows, and leaves out a run that knows none of them.
func (s *settings) selectRuns(run, only string) (err error) {
	var knownFaults, knownActions, faults []string
	if run != operatorRun {
		knownFaults = faultNames()
	}
	if run != faultsRun {
		knownActions = operator.Actions()
	}
	for _, name := range strings.FieldsFunc(only, func(r rune) bool { return r == ',' }) {
		switch {
		case slices.Contains(knownFaults, name):
			faults = append(faults, name)
		case slices.Contains(knownActions, name):
			s.actions = append(s.actions, name)
		default:
			known := slices.Concat(knownFaults, knownActions)
			return fmt.Errorf("no fault or action is called %q; use any of: %s", name, strings.Join(known, ", "))
		}
	}
	useAll := len(faults)+len(s.actions) == 0
	s.withOperator = len(s.actions) > 0 || useAll && run != faultsRun
	if len(faults) > 0 || useAll && run != operatorRun {
		s.schedule, err = newSchedule(s.seed, strings.Join(faults, ","))
	}
	return err
}

// postgresImage returns the archive of the database's image, which it builds in the cache directory if necessary.
func postgresImage(cache string) (string, error) {
	spec, err := debianimage.Postgres()
	if err := errors.Join(err, os.MkdirAll(cache, 0o755)); err != nil {
		return "", err
	}
	archive := filepath.Join(cache, "postgres.tar")
	return archive, debianimage.Refresh(archive, spec)
}

// chaos is the run with faults.
func chaos(ctx context.Context, s settings) error {
	postgres, err := postgresImage(s.folder)
	if err != nil {
		return err
	}
	return onCluster(ctx, s, trial{
		images:      []string{postgres},
		backupFlags: backupSchedule(s.length),
		evidence: map[string][]string{
			"objects.yaml": {"get", "nodes,pods,jobs,pvc,endpointslices", "-o", "yaml", "-n", namespace},
			"postgres.log": {"logs", "db-0", "-n", namespace},
		},
		run: func(c *harness.Cluster, folder string, out io.Writer) error { return suffer(ctx, c, s, folder, out) },
	})
}

// operate is the operator's run.
func operate(ctx context.Context, s settings) (report operator.Report, err error) {
	err = onCluster(ctx, s, trial{
		evidence: map[string][]string{"objects.yaml": {"get", "nodes,pods,statefulsets,pvc,pv,volumecopies", "-A", "-o", "yaml"}},
		run: func(c *harness.Cluster, folder string, out io.Writer) (err error) {
			report, err = operator.Run(ctx, c, operator.Options{Seed: s.seed, Length: s.length, Only: s.actions, Settle: s.settle,
				KeepGoing: s.keepGoing, OtherBuild: s.binary != "", VolumeBackups: s.volumeBackups, Dir: folder, Out: out})
			return err
		},
	})
	return report, err
}

// trial is what the two runs do differently.
type trial struct {
	// images are the archives that the run needs besides whoami and toolbox.
	images []string
	// backupFlags are the servers' flags for backups, other than --backup-to.
	backupFlags map[string]string
	// evidence has the arguments of kubectl for each file that is kept after a failure.
	evidence map[string][]string
	run      func(c *harness.Cluster, folder string, out io.Writer) error
}

// onCluster creates a cluster for a run, and removes it afterward.
func onCluster(ctx context.Context, s settings, t trial) (err error) {
	var told bytes.Buffer
	out := io.MultiWriter(s.out, &told)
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
	size := harness.Size{Servers: servers, Agents: 1, Combined: true}
	if s.volumeBackups {
		size.ServerFlags = map[string]string{"backup-to": filepath.Join(place.folder, backupsDir)}
		maps.Copy(size.ServerFlags, t.backupFlags)
		if err := prepareBackups(programs, place.folder); err != nil {
			return err
		}
	}
	programs.Holt = cmp.Or(s.binary, programs.Holt)
	if programs, err = copyPrograms(programs, t.images, place.folder); err != nil {
		return err
	}
	c, err := harness.Up(ctx, programs, place.name, size, nil)
	if err != nil {
		return err
	}
	if err = t.run(c, place.folder, out); err != nil {
		logs := filepath.Join(s.folder, fmt.Sprintf("seed-%d-%s", s.seed, time.Now().Format("0102-150405")))
		fmt.Fprintln(&told, err)
		keepErr := keepLogs(context.WithoutCancel(ctx), c, logs, told.Bytes(), t.evidence)
		err = errors.Join(err, keepErr, errors.New("schedule and logs are in "+logs))
	}
	return errors.Join(err, c.Down(context.WithoutCancel(ctx)))
}

// prepareBackups creates the backup location, and puts restic where the run's copy of holt looks for it.
func prepareBackups(p harness.Programs, folder string) error {
	restic := filepath.Join(filepath.Dir(p.Images), "restic")
	if err := copyFile(restic, filepath.Join(folder, "restic"), 0o755); err != nil {
		return fmt.Errorf("%w; build it with: make restic", err)
	}
	return os.Mkdir(filepath.Join(folder, backupsDir), 0o700)
}

// copyPrograms gives the run its own holt and its own images, so a build during the run changes nothing.
func copyPrograms(p harness.Programs, images []string, folder string) (harness.Programs, error) {
	own := p
	own.Holt = filepath.Join(folder, "holt")
	own.Images = filepath.Join(folder, "images")
	if err := os.Mkdir(own.Images, 0o755); err != nil {
		return p, err
	}
	err := copyFile(p.Holt, own.Holt, 0o755)
	for _, image := range append(images, filepath.Join(p.Images, "whoami.tar"), filepath.Join(p.Images, "toolbox.tar")) {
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

// keepLogs saves the run's output, the logs of the hosts, and the Events and other evidence if a server answers.
func keepLogs(ctx context.Context, c *harness.Cluster, folder string, told []byte, evidence map[string][]string) error {
	ctx, cancel := context.WithTimeout(ctx, 4*requestTimeout)
	defer cancel()
	err := errors.Join(os.MkdirAll(folder, 0o755), os.WriteFile(filepath.Join(folder, "run.txt"), told, 0o644))
	for _, h := range hostsOf(c) {
		err = errors.Join(err, copyFile(c.Local.LogFile(h.Name), filepath.Join(folder, h.Name+".log"), 0o644))
	}
	commands := maps.Clone(evidence)
	commands["events.txt"] = []string{"get", "events", "-A", "--sort-by=lastTimestamp",
		"-o", "custom-columns=:lastTimestamp,:involvedObject.name,:reason,:message"}
	for file, args := range commands {
		text, failure := c.Kubectl(ctx, args...)
		if failure != nil {
			text += failure.Error()
		}
		err = errors.Join(err, os.WriteFile(filepath.Join(folder, file), []byte(text), 0o644))
	}
	return err
}
