package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// bothWays matches an error that tells the two ways from an older release to this build.
var bothWays = regexp.MustCompile(regexp.QuoteMeta(newestRelease) + `.*replace the binaries`)

func (u *replacement) checkUpgradeIsRejected() {
	u.t.Helper()
	cmd := u.newCommand("--to", programs.Holt)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != 1 || !bothWays.Match(out) {
		u.t.Fatalf("holt upgrade: got %v, want the exit code 1 and %q in:\n%s", err, bothWays, out)
	}
}

// checkJoinsAreRejected lets an agent and a server of the binary try to join. Some releases exit then and others keep trying, so
// it waits for the error in their logs.
func (u *replacement) checkJoinsAreRejected(binary string) {
	u.checkAgentIsRejected(binary)
	u.checkServerIsRejected(binary)
}

func (u *replacement) checkAgentIsRejected(binary string) {
	t := u.t
	c := u.cluster
	log := c.Local.LogFile(lateAgent)
	testkit.Must(t, os.RemoveAll(log))
	u.install(binary)
	testkit.Must(t, c.Local.Start(within(t, bound), lateAgent))
	u.awaitRejection("agent", log)
	testkit.Must(t, c.Local.Kill(within(t, bound), lateAgent))

	err := c.API.Get(within(t, bound), harness.NodesKind, "", lateAgent, &corev1.Node{})
	if !apierrors.IsNotFound(err) {
		t.Errorf("want no Node for the rejected agent, got %v", err)
	}
}

func (u *replacement) checkServerIsRejected(binary string) {
	t := u.t
	c := u.cluster
	log, err := os.Create(filepath.Join(t.TempDir(), "server.log"))
	testkit.Must(t, err)
	defer log.Close()
	args := newStranger(t, c).server(token(t, c, localcluster.RoleServer))
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	testkit.Must(t, cmd.Start())
	u.awaitRejection("server", log.Name())
	_ = cmd.Process.Kill() // it may have exited
	_ = cmd.Wait()

	awaitMembers(t, c, bound, "server-1 voter true", "server-2 voter true", "server-3 voter true")
}

func (u *replacement) awaitRejection(role, logFile string) {
	u.t.Helper()
	u.await("the "+role+" is rejected", func(context.Context) error {
		log, err := os.ReadFile(logFile)
		if err != nil {
			return err
		}
		if !bothWays.Match(log) {
			return fmt.Errorf("its log lacks %q:\n%s", bothWays, log)
		}
		return nil
	})
}
