package csi

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// callTimeout is the kubelet's limit for one call.
	callTimeout = 2 * time.Minute
	answerGrace = time.Second
	// registrationTimeout is how long a volume waits for its driver before it reports an error. Drivers register shortly
	// after the agent starts.
	registrationTimeout = 3 * time.Second
)

// driver is one registration of a CSI driver.
type driver struct {
	name, endpoint string
	client         *grpc.Client

	// The rest is guarded by Node.announcing.
	info infoAnswer
	// announced is when info was last written to the Node and the CSINode, or zero if it never was.
	announced time.Time
	// limitPeriod is how often the driver is asked for its limit of volumes. Zero means never.
	limitPeriod time.Duration
}

func (d *driver) call(ctx context.Context, method string, request, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := d.client.Call(ctx, "/csi.v1.Node/"+method, request, answer); err != nil {
		return fmt.Errorf("%s of the CSI driver %s: %w", method, d.name, err)
	}
	return nil
}

// change is like call, for a step that has to be undone later unless the driver rejects it. When ctx is canceled, the
// driver still gets answerGrace to reply. Otherwise deleting a pod would often leave the outcome unknown.
func (d *driver) change(ctx context.Context, method string, request any) error {
	call, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		sleep.For(call, answerGrace)
		cancel()
	})
	defer stop()
	return d.call(call, method, request, new(grpc.Empty))
}

// capabilities asks each time, because a driver can be upgraded while its registrar keeps running.
func (d *driver) capabilities(ctx context.Context) (map[capability]bool, error) {
	var answer capabilitiesAnswer
	if err := d.call(ctx, "NodeGetCapabilities", grpc.Empty{}, &answer); err != nil {
		return nil, err
	}
	can := map[capability]bool{}
	for _, c := range answer.Capabilities {
		can[c.RPC.Type] = true
	}
	return can, nil
}

func (d *driver) readInfo(ctx context.Context) (info infoAnswer, err error) {
	err = d.call(ctx, "NodeGetInfo", grpc.Empty{}, &info)
	if err == nil && info.NodeID == "" {
		err = fmt.Errorf("the CSI driver %s returned an empty node ID from NodeGetInfo", d.name)
	}
	return info, err
}

// isFinalError reports whether a call has failed for good, so the driver is not still working on it. It uses the same
// status codes as the kubelet.
func isFinalError(err error) bool {
	status := grpc.StatusOf(err)
	return status.Answered && !slices.Contains([]grpc.Code{
		grpc.Canceled, grpc.DeadlineExceeded, grpc.Unavailable, grpc.ResourceExhausted, grpc.Aborted}, status.Code)
}

// Register implements plugins.Handler. It succeeds without a server, and Run then announces the driver later.
func (n *Node) Register(ctx context.Context, p plugins.Plugin) error {
	if problems := validation.IsDNS1123Subdomain(strings.ToLower(p.Name)); len(problems) > 0 {
		return fmt.Errorf("invalid CSI driver name %q: %s", p.Name, problems[0])
	}
	if !slices.ContainsFunc(p.Versions, regexp.MustCompile(`^v?1\.\d`).MatchString) {
		return fmt.Errorf("the CSI driver %s supports versions %q, but the agent needs 1.x", p.Name, p.Versions)
	}
	d := &driver{name: p.Name, endpoint: p.Endpoint, client: grpc.Dial(p.Endpoint)}
	info, err := d.readInfo(ctx)
	if err != nil {
		d.client.Close()
		return err
	}
	d.info = info
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	err = n.announcing.with(ctx, func() error {
		err := n.announce(ctx, d)
		if err == nil {
			n.add(d) // before Run can take the announcement for a stale one
		}
		return err
	})
	// Conflicting labels and an invalid object are final, because announcing the driver again would fail the same way.
	if errors.Is(err, errTopology) || apierrors.IsInvalid(err) {
		d.client.Close()
		return err
	}
	if err != nil { // the failure may be temporary, so keep the driver and let Run announce it
		n.add(d)
	}
	return nil
}

func (n *Node) add(d *driver) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.drivers = append(n.drivers, d)
	n.seen[d.name] = true
	close(n.registered)
	n.registered = make(chan struct{})
	n.wakeUp()
}

// Deregister implements plugins.Handler.
func (n *Node) Deregister(_ context.Context, p plugins.Plugin) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if i := slices.IndexFunc(n.drivers, func(d *driver) bool { return d.name == p.Name && d.endpoint == p.Endpoint }); i >= 0 {
		n.drivers[i].client.Close()
		n.drivers = slices.Delete(n.drivers, i, i+1)
	}
	n.wakeUp()
}

// currentDrivers returns the newest registration of each name, and a channel that is closed at the next registration.
func (n *Node) currentDrivers() (map[string]*driver, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	byName := map[string]*driver{}
	for _, d := range n.drivers {
		byName[d.name] = d
	}
	return byName, n.registered
}

// driver finds a registered driver, and waits a moment for it.
func (n *Node) driver(ctx context.Context, name string) (*driver, error) {
	for timeout := time.After(registrationTimeout); ; {
		drivers, registered := n.currentDrivers()
		if d := drivers[name]; d != nil {
			return d, nil
		}
		select {
		case <-registered:
		case <-timeout:
			return nil, problem.Errorf(problem.CSIDriverNotRegistered,
				"driver name %s not found in the list of registered CSI drivers; check that its pod is running on node %s",
				name, n.cfg.Name)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// driverSpec reads a CSIDriver. If there is none, it returns an empty spec, in which every field has its default.
func (n *Node) driverSpec(ctx context.Context, name string) (storagev1.CSIDriverSpec, error) {
	var object storagev1.CSIDriver
	err := n.cfg.API.Get(ctx, driversGVR, "", name, &object)
	if apierrors.IsNotFound(err) {
		err = nil
	}
	return object.Spec, err
}
