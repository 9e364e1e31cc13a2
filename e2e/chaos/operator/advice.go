package operator

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
)

// maxAdvice is how many commands one step follows.
const maxAdvice = 3

var placeholder = regexp.MustCompile(`^[A-Z]+$`)

// advice is the command of a row of holt volume list.
type advice struct {
	row judge.Row
	// args follow the word holt. They begin with volume adopt VOLUME CLAIM, or with volume import CLAIM FILE.
	args []string
	// claim is the PVC that has to be healthy afterward.
	claim claim
}

func (a advice) adopts() bool { return a.args[1] == "adopt" }

// adviceOf returns the advice of a row, unless that leaves something open that the run cannot decide.
func adviceOf(row judge.Row, all []judge.Row) (a advice, ok bool) {
	command := row.Command
	if strings.HasPrefix(command, "holt namespace restore ") { // the next step also says how to adopt the volume alone
		_, command, _ = strings.Cut(row.Next, " and run ")
	}
	words := strings.Fields(command)
	if len(words) < 5 || words[0] != "holt" || words[1] != "volume" {
		return a, false
	}
	a = advice{row: row, args: words[1:]}
	unfillable := func(arg string) bool { return arg != "FILE" && arg != "NODE" && placeholder.MatchString(arg) }
	flag := slices.Index(a.args, "-n")
	if slices.ContainsFunc(a.args, unfillable) || flag < 0 || flag == len(a.args)-1 {
		return a, false
	}
	a.claim.namespace = a.args[flag+1]
	switch a.args[1] {
	case "import":
		a.claim.name = a.args[2]
		return a, true
	case "adopt":
		a.claim.name = a.args[3]
		// If several nodes have data, each has a row of its own whose command says which one to take.
		candidates := slices.DeleteFunc(slices.Clone(all), func(other judge.Row) bool { return other.Volume != row.Volume || !other.Unused() })
		return a, len(candidates) < 2 || slices.Contains(a.args, "--node")
	}
	return a, false
}

// followAdvice runs what holt volume list advises for one volume, or for a few volumes if that is "". It lists the volumes
// again for each command, because one command can make another obsolete. Unless it was asked for that volume, it leaves
// most of the trash alone.
func (r *run) followAdvice(ctx context.Context, volume string) {
	var followed []string
	for range maxAdvice {
		rows := r.rows(ctx)
		var choices []advice
		for _, row := range rows {
			a, ok := adviceOf(row, rows)
			wanted := row.Volume == volume || volume == "" && (row.Health != judge.Trashed || r.oneIn(4))
			if ok && wanted && !slices.Contains(followed, row.Volume) {
				choices = append(choices, a)
			}
		}
		if len(choices) == 0 {
			return
		}
		a := pick(r, choices)
		followed = append(followed, a.row.Volume)
		r.say("Holt advises for %s, which is %s: %s", a.row.Volume, a.row, a.row.Command)
		r.ensureNamespace(ctx, a.claim.namespace)
		if a.adopts() {
			r.adopt(ctx, a)
		} else {
			r.refill(ctx, a)
		}
		r.check(ctx)
	}
}

// obey runs an advised command. If the PVC has a pod, the command may ask to stop it first. Any other failure is a violation.
func (r *run) obey(ctx context.Context, a advice) bool {
	_, err := r.holt(ctx, a.args...)
	if err != nil && r.get(ctx, harness.PodsKind, a.claim.namespace, a.claim.pod(), &corev1.Pod{}) {
		r.stopPod(ctx, a.claim)
		_, err = r.holt(ctx, a.args...)
	}
	if err != nil {
		r.record(ctx, judge.Violation{Kind: judge.BadAdvice, Subject: a.row.Volume, Evidence: err.Error()})
	}
	return err == nil
}

// adopt attaches data to a PVC. The run itself may have given that PVC other data since, and then has to add --replace.
func (r *run) adopt(ctx context.Context, a advice) {
	present := r.volumeOf(ctx, a.claim)
	if present != "" && present != a.row.Volume && !slices.Contains(a.args, "--replace") {
		a.args = append(a.args, "--replace")
	}
	if slices.Contains(a.args, "--replace") {
		r.ledger.Delete(present, r.disks(ctx))
	}
	finished := false
	if r.oneIn(3) {
		finished = r.interrupt(ctx, a.args...)
		r.check(ctx)
	}
	if !finished && !r.obey(ctx, a) {
		return
	}
	if data, ok := r.awaitUsable(ctx, a.claim, judge.BadAdvice); ok {
		r.ledger.Keep(data)
		r.report.Adoptions[r.action]++
	}
}

// refill imports an archive with a new token into a PVC whose files are gone.
func (r *run) refill(ctx context.Context, a advice) {
	token := r.newName(tokenPrefix)
	archive := filepath.Join(r.Dir, token+".tar")
	if !r.must(writeArchive(archive, token)) {
		return
	}
	a.args[3] = archive
	if i := slices.Index(a.args, "NODE"); i >= 0 {
		a.args[i] = r.anyNode()
	}
	if !r.obey(ctx, a) {
		return
	}
	data, ok := r.awaitUsable(ctx, a.claim, judge.BadAdvice)
	var pvc corev1.PersistentVolumeClaim
	if ok && r.get(ctx, harness.Claims, a.claim.namespace, a.claim.name, &pvc) {
		r.acknowledge(ctx, &pvc, data.Node, token)
	}
}

// writeArchive writes a tar file with one token. Its root is writable for everyone, as that of a new volume is.
func writeArchive(file, token string) error {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	content := tokenContent(token)
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "./", Mode: 0o777}); err != nil {
		return err
	}
	if err := w.WriteHeader(&tar.Header{Name: token, Mode: 0o644, Size: int64(len(content))}); err != nil {
		return err
	}
	_, err := w.Write([]byte(content))
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	return os.WriteFile(file, archive.Bytes(), 0o600)
}
