package deploy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"

	"github.com/holt-project/holt/internal/terminal"
)

// Release describes a saved release. It is also the JSON output of holt project releases.
type Release struct {
	Summary
	// Running is set for the newest release, unless a later deploy has failed or not finished.
	Running bool `json:"running"`
}

// Summary says where a release comes from. The history stores it too.
type Summary struct {
	Number int       `json:"number"`
	Time   time.Time `json:"time"`
	// User, Commit and Changes are empty for a release of v0.4.0. Commit is the one that was checked out, if the files were in Git.
	User    string   `json:"user,omitempty"`
	Commit  string   `json:"commit,omitempty"`
	Changes []string `json:"changes,omitempty"`
	// Restores is the release that a rollback has restored.
	Restores int `json:"restores,omitempty"`
}

// Releases are a project's saved releases, the newest first.
type Releases []Release

// Releases returns the releases that a rollback can restore.
func (d *Deployed) Releases() Releases {
	all := Releases{}
	for i, r := range d.history.Releases {
		all = append(all, Release{Summary: r.Summary, Running: i == 0 && len(d.history.Unfinished) == 0})
	}
	return all
}

// Print writes the releases for people.
func (all Releases) Print(out io.Writer) error {
	const maxChanges = 4
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if len(all) == 0 {
		fmt.Fprintln(w, "The project has no release, because no deploy of the whole project has succeeded yet.")
		return w.Flush()
	}
	fmt.Fprint(w, "RELEASE\tTIME\tUSER\tCOMMIT\tCHANGES\n")
	for _, r := range all {
		changes := slices.Clone(r.Changes[:min(len(r.Changes), maxChanges)])
		if more := len(r.Changes) - len(changes); more > 0 {
			changes = append(changes, fmt.Sprintf("and %d more", more))
		}
		if r.Restores != 0 {
			changes = slices.Insert(changes, 0, fmt.Sprintf("rollback to %d", r.Restores))
		}
		number := strconv.Itoa(r.Number)
		if r.Running {
			number += " (running)"
		}
		text := func(value string) string { return cmp.Or(terminal.Plain(value), "-") }
		fmt.Fprintf(w, "%s\t%s\t%s\t%.12s\t%s\n", number, r.Time.Local().Format(time.DateTime), text(r.User), text(r.Commit), text(strings.Join(changes, "; ")))
	}
	if !all[0].Running {
		fmt.Fprintln(w, "\nA later deploy has failed or not finished, so the services may run different versions.")
	}
	return w.Flush()
}

// begin saves the record and the history. The record must list an object's kind and namespace before the object is applied, or a
// later deploy could not find the object to prune it.
func (d *Deployed) begin(ctx context.Context, p *planner) error {
	if !d.record.isSaved() {
		if err := d.cluster.Apply(ctx, d.record.object()); err != nil {
			return err
		}
	}
	// The Secrets must exist before the releases refer to them, or an interruption would lose their values.
	if err := together(p.releaseSecrets, func(_ int, secret object) error { return d.cluster.Apply(ctx, secret) }); err != nil {
		return err
	}
	store := func(u object) (object, error) {
		stored, err := d.cluster.Store(ctx, u)
		if err == nil {
			d.view.Add(stored)
		}
		return stored, err
	}
	if err := p.makeCopies(store); err != nil {
		return err
	}
	d.history.begin(p)
	return d.saveHistory(ctx)
}

// saveRelease records a plan that has succeeded. One whose rollouts are held back stays unfinished.
func (d *Deployed) saveRelease(ctx context.Context, p *planner, isRolledOut bool) error {
	copies := d.state().goodCopies(d.record)
	if !isRolledOut {
		// Pods that the files hold back may rely on reloading their configuration.
		if err := d.stopWithholding(ctx, copies); err != nil {
			return err
		}
		d.history.dropBaseline(d.history.baselineFor(p.selection))
		return d.saveHistory(ctx)
	}
	if err := d.deleteGoodCopies(ctx, copies); err != nil {
		return fmt.Errorf("the new version is running, but could not be saved for a rollback: %w", err)
	}
	latest := d.history.finish(p, d.state())
	if latest != nil {
		latest.User = d.userName(ctx)
		latest.Commit = cmp.Or(latest.Commit, gitCommit(ctx, p.dir))
	}
	if err := d.saveHistory(ctx); err != nil {
		return fmt.Errorf("the new version is running, but could not be saved for a rollback: %w", err)
	}
	if latest != nil && len(d.history.Releases) == 0 {
		d.say("Warning: the project is too large to be saved for holt project rollback.")
	}
	return nil
}

func (d *Deployed) saveHistory(ctx context.Context) error {
	u, err := d.history.pack()
	if u == nil {
		return err
	}
	return d.cluster.Apply(ctx, u)
}

// userName returns "" if the cluster does not tell it, because that is no reason to fail a deploy.
func (d *Deployed) userName(ctx context.Context) string {
	review := &authenticationv1.SelfSubjectReview{}
	review.SetGroupVersionKind(authenticationv1.SchemeGroupVersion.WithKind("SelfSubjectReview"))
	_ = d.API.Create(ctx, authenticationv1.SchemeGroupVersion.WithResource("selfsubjectreviews"), review)
	return review.Status.UserInfo.Username
}

// gitCommit returns the commit that is checked out at a path, or "". It does not look for uncommitted changes, because that runs the
// filters and hooks that the project's author may have put into .git.
func gitCommit(ctx context.Context, path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return ""
	}
	if !info.IsDir() {
		path = filepath.Dir(path)
	}
	commit, _ := exec.CommandContext(ctx, "git", "-C", path, "rev-parse", "--verify", "--quiet", "HEAD").Output() // empty after an error
	return strings.TrimSpace(string(commit))
}
