package rotate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/shellword"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	pollInterval = 500 * time.Millisecond
	// quietWait is how long a phase waits before the command prints what it is waiting for. If that changes, the command
	// prints it again, at most once every reportInterval.
	quietWait      = 2 * time.Second
	reportInterval = 5 * time.Second
	// forceDelay is how long Force still waits in each phase.
	forceDelay = 10 * time.Second
	// retryTimeout is how long the servers may fail to answer.
	retryTimeout = 2 * time.Minute
	// maxPods is how many waiting pods are named.
	maxPods = 3
)

// Options are the arguments of holt rotate.
type Options struct {
	// Keys are the keys to replace, sorted. Without any, Run only resumes the rotation that is under way.
	Keys []string
	// Kubeconfig is the administrator's. NewKubeconfig is written if that has the old CA.
	Kubeconfig, NewKubeconfig string
	// Context selects a context of Kubeconfig. Empty means the current one.
	Context   string
	UserAgent string
	// Force does not wait for silent nodes, nor for pods.
	Force bool
	// TokenGrace is the time that programs get to read their new token.
	TokenGrace time.Duration
	// Confirm asks whether the old keys may be dropped.
	Confirm func() bool
	Out     io.Writer
}

// run is one call of Run.
type run struct {
	Options
	api *client.Client
	// entered is when this run found the current phase.
	entered time.Time
}

// Run completes the rotation. It fails if Options.Confirm declines to drop the old keys. After a failure, another run
// continues from the current phase.
func Run(ctx context.Context, o Options) (err error) {
	r := &run{Options: o}
	if r.api, err = connect(ctx, o.Kubeconfig, o.Context, o.UserAgent); err != nil {
		return err
	}
	defer func() { r.api.Close() }() // r.api changes with the kubeconfig
	if err := r.api.RequireLeader(ctx); err != nil {
		return err
	}
	status, err := r.ask(ctx, nil)
	if err != nil {
		return err
	}
	state := status.RotationState
	switch {
	case state.Phase == holtapi.PhaseNone && len(o.Keys) == 0:
		fmt.Fprintln(o.Out, "No rotation is under way. To begin one, run: holt rotate all")
		return nil
	case state.Phase != holtapi.PhaseNone && len(o.Keys) > 0 && !slices.Equal(o.Keys, state.Keys):
		return fmt.Errorf("a rotation of %s is under way: finish it first, with holt rotate", strings.Join(state.Keys, ", "))
	}
	for {
		r.entered = time.Now()
		r.announce(state)
		if state.Phase == holtapi.PhaseUse {
			if err := r.prepareDrop(ctx, state); err != nil {
				return err
			}
		}
		if state, err = r.await(ctx, state.Phase, true); err != nil {
			return fmt.Errorf("%w; to continue, run: %s", err, r.resume())
		}
		if state.Phase == holtapi.PhaseNone {
			fmt.Fprintln(o.Out, "Done. Existing backups contain the old keys. Servers with scheduled backups save a new one by themselves.\n"+
				"To replace a backup that you saved yourself, run: holt snapshot save FILE")
			return nil
		}
	}
}

func (r *run) announce(s holtapi.RotationState) {
	if text, ok := map[holtapi.RotationPhase]string{
		holtapi.PhaseAdd:  "Phase 1 of 3: all machines and pods learn the new keys (%s).\n",
		holtapi.PhaseUse:  "Phase 2 of 3: the new keys sign and encrypt (%s).\n",
		holtapi.PhaseDrop: "Phase 3 of 3: the old keys are dropped (%s).\n",
	}[s.Phase]; ok {
		fmt.Fprintf(r.Out, text, strings.Join(s.Keys, ", "))
	}
}

func (r *run) resume() string {
	command := "holt rotate --kubeconfig " + shellword.Quote(r.Kubeconfig)
	if r.Context != "" {
		command += " --context " + shellword.Quote(r.Context)
	}
	return command
}

// prepareDrop returns once nothing in the cluster needs the old keys, and the administrator has agreed. It also returns nil,
// without asking, if another command has meanwhile advanced the phase.
func (r *run) prepareDrop(ctx context.Context, s holtapi.RotationState) error {
	if now, err := r.await(ctx, holtapi.PhaseUse, false); err != nil || now.Phase != holtapi.PhaseUse {
		return err
	}
	renewed := time.Now()
	if s.Has(holtapi.KeyCA) {
		if err := r.switchKubeconfig(ctx); err != nil {
			return fmt.Errorf("the old CA was not dropped, because you do not have a working new kubeconfig yet: %w", err)
		}
		fmt.Fprintln(r.Out, "Dropping the old CA invalidates all join tokens and copies of admin.kubeconfig, "+
			"as well as any exec sessions and kubeconfigs from before phase 2.")
	}
	if s.Has(holtapi.KeyGossip) && !s.Has(holtapi.KeyCA) {
		fmt.Fprintln(r.Out, "Dropping the old gossip key revokes all join tokens, because they would give a thief the new key.")
	}
	if s.Has(holtapi.KeyToken) {
		fmt.Fprintln(r.Out, "Dropping the old token key invalidates the service account tokens that were copied out of the cluster or into environment variables.")
	}
	// An answer that cannot be read counts as no.
	if (s.Has(holtapi.KeyCA) || s.Has(holtapi.KeyToken)) && !r.Confirm() {
		return fmt.Errorf("the old keys are still trusted; to drop them, run: %s --yes", r.resume())
	}
	if left := r.TokenGrace - time.Since(renewed); s.Has(holtapi.KeyToken) && left > 0 {
		fmt.Fprintf(r.Out, "Waiting %s for programs in pods to read their new tokens.\n", left.Round(time.Second))
		// An interruption cuts the wait short, and is returned below.
		sleep.For(ctx, left)
	}
	return ctx.Err()
}

// await waits until all machines and pods have caught up with the phase. With advance, it also starts the next phase.
func (r *run) await(ctx context.Context, phase holtapi.RotationPhase, advance bool) (holtapi.RotationState, error) {
	reported := ""
	nextReport := time.Now().Add(quietWait)
	for {
		force := r.Force && time.Since(r.entered) >= forceDelay
		var step *holtapi.RotationStep
		if advance {
			step = &holtapi.RotationStep{From: phase, Keys: r.Keys, Force: force}
		}
		s, err := r.ask(ctx, step)
		if err != nil || s.Phase != phase {
			return s.RotationState, err
		}
		if !advance && (s.Waiting == 0 || (force && s.Waits[0].Optional)) {
			return s.RotationState, nil
		}
		if text := describe(s); text != reported && time.Now().After(nextReport) {
			reported = text
			nextReport = time.Now().Add(reportInterval)
			fmt.Fprint(r.Out, text)
		}
		if !sleep.For(ctx, pollInterval) {
			return s.RotationState, ctx.Err()
		}
	}
}

// describe lists what the phase is waiting for. It shows only a few pods, because all pods wait for the same thing.
func describe(s holtapi.RotationStatus) (text string) {
	more := s.Waiting
	pods := 0
	for _, w := range s.Waits {
		if strings.HasPrefix(w.For, "pod/") {
			pods++
			if pods > maxPods {
				continue
			}
		}
		text += fmt.Sprintf("  waiting for %s: %s\n", w.For, w.Why)
		more--
	}
	if more > 0 {
		text += fmt.Sprintf("  and for %d more\n", more)
	}
	return text
}

// ask sends the step, or without a step reads the status. Both may be repeated, so it outlasts the loss of a server.
func (r *run) ask(ctx context.Context, step *holtapi.RotationStep) (holtapi.RotationStatus, error) {
	req := client.Request{Method: http.MethodGet, Path: holtapi.PathRotation}
	if step != nil {
		req.Method = http.MethodPost
		req.Body = step
	}
	began := time.Now()
	reported := false
	for {
		var s holtapi.RotationStatus
		// An error that none of the cases below returns is retried, for up to retryTimeout.
		err := r.api.Do(ctx, req, &s)
		var status apierrors.APIStatus
		rejected := errors.As(err, &status) && status.Status().Code < 500
		switch {
		case err == nil, client.IsUnknownAuthority(err), rejected, time.Since(began) > retryTimeout:
			return s, err
		case !reported && time.Since(began) > quietWait:
			reported = true
			fmt.Fprintf(r.Out, "  waiting for the servers: %v\n", client.WithoutOutcomeAdvice(err))
		}
		if !sleep.For(ctx, pollInterval) {
			return s, ctx.Err()
		}
	}
}
