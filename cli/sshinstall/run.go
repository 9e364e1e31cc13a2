package sshinstall

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	encryptionAuto   = "auto"
	encryptionAlways = "always"
	encryptionNever  = "never"

	readyTimeout = 3 * time.Minute
	pollInterval = time.Second
	// tokenLifetime outlasts systemd's wait for a service. A later run creates new tokens.
	tokenLifetime = "1h"
)

// Options is one request to install.
type Options struct {
	// Destinations are what the user would pass to ssh.
	Destinations []string
	// From lists archives or binaries, one for each architecture.
	From []string
	// Servers is the number of servers that the cluster should have, or 0 for the default.
	Servers    int
	TLSNames   []string
	Encryption string
	SkipCheck  bool
	DryRun     bool
	// Kubeconfig is a file, or a list of files as in KUBECONFIG. An empty Context selects a free name.
	Kubeconfig, Context, User string
	// KubeconfigIsDefault is true if other commands find Kubeconfig without a flag.
	KubeconfigIsDefault bool
	// Confirm returns an error unless the user agrees.
	Confirm func(question string) error
	Out     io.Writer
}

// run is the state of one call of Run.
type run struct {
	Options
	// Tests replace these.
	connect      func(ctx context.Context, destination string) (*session, error)
	dial         DialFunc
	tryContext   func(ctx context.Context, paths, name string) error
	readyTimeout time.Duration

	machines []*remote
	// server is the server that the other machines join. If it is new, it creates the cluster.
	server *remote
	// externalAPIReason is empty unless the servers have to listen on their public addresses too.
	externalAPIReason string
	kubeconfigFiles   []string
	contextName       string
	warnings          []string
}

// Run creates a cluster of the machines, or completes the cluster that some of them belong to. It succeeds only if they are all
// Ready and the new context works. Nothing is undone after an error, and running it again continues the installation.
func Run(ctx context.Context, o Options) error {
	if err := o.validate(); err != nil {
		return err
	}
	all, err := loadBinaries(o.From)
	if err != nil {
		return err
	}
	r := &run{Options: o, dial: new(net.Dialer).DialContext, tryContext: tryContext, readyTimeout: readyTimeout}
	r.connect = func(ctx context.Context, destination string) (*session, error) {
		return connect(ctx, destination, all, o.Out)
	}
	err = r.execute(ctx)
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted; to continue, run the same command again")
	}
	return err
}

func (o *Options) validate() error {
	if len(o.Destinations) == 0 {
		return errors.New("--ssh is empty; list the machines, as in --ssh root@a,root@b,root@c")
	}
	for i, destination := range o.Destinations {
		if err := validateDestination(destination); err != nil {
			return err
		}
		if slices.Contains(o.Destinations[:i], destination) {
			return fmt.Errorf("--ssh lists %s twice", destination)
		}
	}
	if o.Servers < 0 || o.Servers > 0 && o.Servers%2 == 0 {
		return fmt.Errorf("invalid --servers %d; use an odd number, such as 1, 3 or 5", o.Servers)
	}
	o.Encryption = cmp.Or(o.Encryption, encryptionAuto)
	if !slices.Contains([]string{encryptionAuto, encryptionAlways, encryptionNever}, o.Encryption) {
		return fmt.Errorf("invalid --pod-encryption %q; use auto, always or never", o.Encryption)
	}
	for _, name := range o.TLSNames {
		_, err := netip.ParseAddr(name)
		if err != nil && len(validation.IsDNS1123Subdomain(name)) > 0 {
			return fmt.Errorf("invalid --tls-san %q; use a DNS name in lowercase, or an IP address", name)
		}
	}
	return kubeconfig.User{Name: o.User, Lifetime: time.Hour}.Validate()
}

func (r *run) execute(ctx context.Context) error {
	defer func() {
		for _, m := range r.machines {
			m.session.close()
		}
	}()
	// Connect to one machine at a time, because ssh may ask a question on the terminal.
	for _, destination := range r.Destinations {
		r.printf("Connecting to %s, and copying Holt to it if necessary.\n", destination)
		s, err := r.connect(ctx, destination)
		if err != nil {
			return fmt.Errorf("%s: %w", destination, err)
		}
		r.machines = append(r.machines, &remote{destination: destination, session: s})
	}
	if err := r.survey(); err != nil {
		return err
	}

	// The plan for the other machines depends on probes of the servers, so those have to run first.
	if stopped := filter(r.machines, (*remote).needsStart); len(stopped) > 0 {
		for _, m := range stopped {
			r.printf("Holt is configured on %s, but has to be started before the installation can continue.\n", m.destination)
		}
		if r.DryRun {
			return nil
		}
		if err := r.start(stopped); err != nil {
			return err
		}
	}

	if err := r.plan(ctx); err != nil {
		return err
	}
	r.printPlan()
	if r.DryRun {
		r.printf("Nothing was installed, because of --dry-run.\n")
		return nil
	}
	if err := r.Confirm("Type yes to continue: "); err != nil {
		return err
	}
	if err := r.apply(ctx); err != nil {
		return fmt.Errorf("%w\nThe installation is not complete. When you have fixed the cause, run the same command again to continue", err)
	}
	return nil
}

// survey finds out what is installed on the machines.
func (r *run) survey() (err error) {
	if err := forEach(r.machines, (*remote).describe); err != nil {
		return err
	}
	r.server, err = findServer(r.machines)
	return err
}

func (r *run) start(stopped []*remote) error {
	if err := r.Confirm("Type yes to start it: "); err != nil {
		return err
	}
	// Start them all at once, because a server does not become ready without a quorum.
	err := forEach(stopped, func(m *remote) error {
		_, err := m.run(Command{Args: []string{"install", "--skip-check"}, Installed: true})
		return err
	})
	if err != nil {
		return err
	}
	return r.survey()
}

func (r *run) plan(ctx context.Context) error {
	var cluster Status
	var authority []byte
	if r.server == nil {
		r.server = r.machines[0]
	} else {
		authority = r.server.Service.AuthorityPEM
		r.printf("Asking %s about its cluster.\n", r.server.destination)
		err := r.retry(ctx, func() (err error) {
			cluster, err = r.status()
			return err
		})
		if err != nil {
			return err
		}
	}
	if err := checkNames(r.machines, r.server, cluster); err != nil {
		return err
	}
	if err := assignRoles(r.machines, cluster, r.Servers); err != nil {
		return err
	}
	if err := r.chooseContext(authority); err != nil {
		return err
	}
	// Check before listening, because holt check would report the listeners.
	if err := r.check(); err != nil {
		return err
	}

	r.printf("Testing how the machines reach each other.\n")
	if err := r.listen(ctx); err != nil {
		return err
	}
	if err := r.chooseAddresses(); err != nil {
		return r.explainNetwork(err)
	}
	r.checkAccess(ctx)
	r.warnAboutCluster()
	return forEach(r.machines, func(m *remote) error {
		_, err := m.session.call(request{Op: opUnlisten})
		return err
	})
}

// check runs holt check on the new machines, and prints its warnings and failures.
func (r *run) check() error {
	if r.SkipCheck {
		return nil
	}
	var errs []error
	for _, m := range filter(r.machines, (*remote).isNew) {
		r.printf("Checking %s.\n", m.destination)
		roles := pki.RoleAgent
		if m.isServer() {
			roles += "," + pki.RoleServer
		}
		output, err := m.run(Command{Args: []string{"check", "--output=json", "--role=" + roles}})
		// The type check.Report exists only on Linux.
		var report struct {
			Findings []struct{ Topic, Level, Message, Remedy string }
		}
		parseErr := json.Unmarshal([]byte(output), &report)
		if err == nil {
			err = parseErr
		}
		for _, f := range report.Findings {
			isLeftToThePlan := f.Topic == "address"
			if f.Level != "ok" && !isLeftToThePlan {
				r.printf("  %s: %s\n    fix: %s\n", f.Level, f.Message, f.Remedy)
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m.destination, err))
		}
	}
	if len(errs) > 0 {
		return fmt.Errorf("%w\nNothing was installed. To install anyway, pass --skip-check", errors.Join(errs...))
	}
	return nil
}

func (r *run) apply(ctx context.Context) error {
	// Servers join one at a time and before the agents. The machine that creates the cluster is the first of them.
	servers := filter(r.machines, func(m *remote) bool { return !m.hasJoined() && m.isServer() })
	agents := filter(r.machines, func(m *remote) bool { return !m.hasJoined() && !m.isServer() })
	for _, m := range slices.Concat(servers, agents) {
		r.printf("Installing Holt on %s.\n", m.destination)
		if err := r.install(ctx, m); err != nil {
			return fmt.Errorf("%s: %w", m.destination, err)
		}
	}

	// Write the kubeconfig first, because it helps to find out why a node is not Ready.
	isCurrent, err := r.writeKubeconfig(ctx)
	if err != nil {
		return err
	}
	r.printf("Waiting for the nodes to become Ready.\n")
	var cluster Status
	err = r.retry(ctx, func() (err error) {
		if cluster, err = r.status(); err != nil {
			return err
		}
		return r.checkReady(cluster)
	})
	if err != nil {
		return err
	}
	if err := r.tryContext(ctx, r.Kubeconfig, r.contextName); err != nil {
		// The cause is not wrapped, because the command would otherwise add advice about the current context.
		return fmt.Errorf("the machines are Ready, but the context %q does not work from this computer: %s\n"+
			"allow TCP port %d in the servers' firewalls, and check the DNS record if you passed --tls-san", r.contextName, err.Error(), r.server.port())
	}
	r.printSuccess(cluster, isCurrent)
	return nil
}

func (r *run) install(ctx context.Context, m *remote) error {
	c := Command{Args: []string{"install", "--skip-check"}} // plan has run the check
	wasNew := m.isNew()
	if wasNew {
		c.Args = append(c.Args, r.flags(m)...)
		// The plan may have waited at the prompt for a long time.
		answer, err := m.session.call(request{Op: opDescribe})
		if err != nil {
			return err
		}
		if answer.Facts.Service != nil || answer.Facts.Obstacle != "" {
			return errors.New("someone else has installed Holt there since the plan was made")
		}
	}
	if m != r.server {
		err := r.retry(ctx, func() (err error) {
			c.Input, err = r.runOnServer("token", "create", "--role="+m.role, "--ttl="+tokenLifetime)
			return err
		})
		if err != nil {
			return err
		}
		c.Args = append(c.Args, "--token-file=/dev/stdin")
	}
	if _, err := m.run(c); err != nil {
		return err
	}
	if err := m.describe(); err != nil {
		return err
	}
	if !m.hasJoined() {
		return errors.New("the service has started, but has not joined the cluster; see journalctl -u 'holt@*' there")
	}
	return nil
}

// runOnServer runs a command as the cluster's administrator.
func (r *run) runOnServer(args ...string) (string, error) {
	args = append(args, "--kubeconfig="+r.server.Service.Kubeconfig)
	output, err := r.server.run(Command{Args: args})
	if err != nil {
		return "", fmt.Errorf("on %s: %w", r.server.destination, err)
	}
	return output, nil
}

func (r *run) status() (Status, error) {
	answer, err := r.server.session.call(request{Op: opStatus})
	if err != nil {
		return Status{}, fmt.Errorf("cannot read the cluster's state on %s: %w; run holt status there", r.server.destination, err)
	}
	return answer.Status, nil
}

// checkReady looks only at the listed machines, so that a machine that is switched off elsewhere does not hold up the command.
func (r *run) checkReady(cluster Status) error {
	var errs []error
	for _, m := range r.machines {
		problem, isMember := cluster.Servers[m.Name]
		if !isMember {
			problem = "is not a member of the cluster"
		}
		if m.isServer() && problem != "" {
			errs = append(errs, fmt.Errorf("the server on %s %s; see journalctl -u holt@server there", m.destination, problem))
		}
		if _, ok := cluster.Nodes[m.Name]; !ok && m.Service.RunsPods {
			errs = append(errs, fmt.Errorf("%s has not registered its node; see journalctl -u holt@%s there", m.destination, m.role))
		}
		errs = append(errs, r.checkNode(cluster, m.Name))
	}
	return errors.Join(errs...)
}

func (r *run) checkNode(cluster Status, name string) error {
	if reason := cluster.Nodes[name]; reason != "" {
		return fmt.Errorf("node %s is not Ready (%s); run: holt why node/%[1]s %[3]s", name, reason, r.contextFlags())
	}
	return nil
}

// retry repeats an attempt until it succeeds, a connection is lost or readyTimeout has passed.
func (r *run) retry(ctx context.Context, attempt func() error) error {
	deadline := time.Now().Add(r.readyTimeout)
	for {
		err := attempt()
		_, isLost := errors.AsType[lostError](err)
		if err == nil || isLost || time.Now().After(deadline) || !sleep.For(ctx, pollInterval) {
			return err
		}
	}
}

func (r *run) printSuccess(cluster Status, isCurrent bool) {
	readiness := "every node is Ready"
	for _, name := range slices.Sorted(maps.Keys(cluster.Nodes)) {
		if err := r.checkNode(cluster, name); err != nil {
			r.printf("warning: %v\n", err)
			readiness = "the listed machines are Ready"
		}
	}
	command := "holt status"
	if !isCurrent || !r.KubeconfigIsDefault {
		command += " " + r.contextFlags()
	}
	r.printf("Holt is installed, and %s. Try: %s\n", readiness, command)
}

func (r *run) warn(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}

// printf ignores errors, because a closed terminal is no reason to stop halfway.
func (r *run) printf(format string, args ...any) { _, _ = fmt.Fprintf(r.Out, format, args...) }
