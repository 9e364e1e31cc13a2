package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/e2e/csidriver"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

const databaseVolume = `
apiVersion: v1
kind: PersistentVolume
metadata: {name: db, labels: {app: db}}
spec:
  capacity: {storage: 200Mi}
  accessModes: [ReadWriteOnce]
  storageClassName: local
  claimRef: {namespace: default, name: data-db-0}
  csi: {driver: ` + csidriver.Name + `, volumeHandle: db, fsType: ext4}
---
`

// database is the PostgreSQL of workloads.yaml on a CSI volume.
type database struct {
	*testing.T
	*harness.Cluster
	ctx context.Context
}

// TestPostgreSQLOnACSIVolume writes rows while the database's machine fails, and then looks for each acknowledged row.
func TestPostgreSQLOnACSIVolume(t *testing.T) {
	testkit.Gate(t, "chaos-csi")
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	d := newDatabase(ctx, t)
	acknowledged := d.startWriter()

	node := d.node()
	began := time.Now()
	testkit.Must(t, d.Local.Kill(ctx, node))
	d.awaitAnswer()
	t.Logf("after the power cut of %s, the database answers on %s after %s", node, d.node(), time.Since(began).Round(time.Second))
	d.awaitOutput("ForcedDetach", "get", "events", "--field-selector=involvedObject.name=db")
	testkit.Must(t, d.Local.Start(ctx, node))
	d.awaitOutput("[]", "get", "node", node, "-o=jsonpath=[{.status.volumesInUse}]")

	node = d.node() // a quick reboot
	testkit.Must(t, errors.Join(d.Local.Kill(ctx, node), d.Local.Start(ctx, node)))
	d.awaitAnswer()

	node = d.node() // the test driver keeps the volume from the next node while the cut-off node has it mounted
	testkit.Must(t, d.Local.Cut(ctx, node))
	d.awaitOutput("false", "get", "pod", "db-0", `-o=go-template={{eq .spec.nodeName "`+node+`"}}`)
	testkit.Must(t, d.Local.Heal(ctx, node))
	d.awaitAnswer()
	d.awaitOutput("[]", "get", "node", node, "-o=jsonpath=[{.status.volumesInUse}]")

	written := acknowledged()
	rows, err := d.sql("select n from written")
	if lost := written.Difference(sets.New(rows...)); err != nil || len(lost) > 0 || len(written) == 0 {
		t.Errorf("of %d acknowledged rows, these are lost: %v (%v)", len(written), sets.List(lost), err)
	}
	t.Logf("all %d acknowledged rows are there", len(written))
}

func newDatabase(ctx context.Context, t *testing.T) database {
	programs := harness.RequirePrograms(t)
	options := csidriver.Options{Program: filepath.Join(filepath.Dir(programs.Images), "csi")}
	p, err := newPlace(ctx, programs.Holt)
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, p.remove()) })
	postgres, err := postgresImage("../../bin/chaos")
	testkit.Must(t, err)
	programs, err = copyPrograms(programs, []string{postgres}, p.folder)
	testkit.Must(t, errors.Join(err, options.Pack(programs.Images)))
	c, err := harness.Up(ctx, programs, p.name, harness.Size{Servers: 1, Agents: 3}, nil)
	testkit.Must(t, err)
	driver, err := options.Install(ctx, c)
	testkit.Must(t, err)
	file := filepath.Join(p.folder, "db.yaml")
	withGroup := strings.Replace(string(manifest), "      containers:", "      securityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}\n      containers:", 1)
	testkit.Must(t, errors.Join(driver.CreateVolume("db", 200<<20), os.WriteFile(file, []byte(databaseVolume+withGroup), 0o600)))
	d := database{t, c, ctx}
	d.awaitOutput("", "apply", "-f", file, "-l", "app=db")
	d.awaitOutput("", "create", "service", "nodeport", "db", "--tcp=5432", "--node-port=30432")
	d.awaitAnswer()
	return d
}

// sql asks the node port of each agent until one answers.
func (d database) sql(statement string) (rows []string, err error) {
	for _, h := range d.Agents() {
		ctx, cancel := context.WithTimeout(d.ctx, 2*time.Second)
		rows, err = query(ctx, net.JoinHostPort(h.Address, "30432"), statement)
		cancel()
		if err == nil {
			break
		}
	}
	return rows, err
}

// startWriter inserts rows until the returned function is called, which returns the acknowledged rows.
func (d database) startWriter() func() sets.Set[string] {
	ctx, cancel := context.WithCancel(d.ctx)
	written := sets.New[string]()
	var writer sync.WaitGroup
	writer.Go(func() {
		for n := 0; harness.Sleep(ctx, 10*time.Millisecond); n++ {
			if _, err := d.sql(fmt.Sprintf("insert into written values (%d)", n)); err == nil {
				written.Insert(strconv.Itoa(n))
			}
		}
	})
	stop := func() sets.Set[string] {
		cancel()
		writer.Wait()
		return written
	}
	d.Cleanup(func() { stop() })
	return stop
}

// awaitAnswer waits for twenty answers, so that the writer commits some rows before the next fault.
func (d database) awaitAnswer() {
	d.Helper()
	answers := 0
	testkit.Must(d.T, harness.Await(d.ctx, "the database answers", func(context.Context) error {
		for ; answers < 20; answers++ {
			if _, err := d.sql("create table if not exists written (n integer primary key)"); err != nil {
				return err
			}
		}
		return nil
	}))
}

func (d database) awaitOutput(text string, args ...string) (out string) {
	d.Helper()
	testkit.Must(d.T, harness.AwaitCommand(d.ctx, fmt.Sprintf("kubectl %q prints %q", args, text), func(ctx context.Context) (err error) {
		out, err = d.Kubectl(ctx, args...)
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("it prints %q", out)
		}
		return err
	}))
	return out
}

func (d database) node() string {
	return d.awaitOutput("agent", "get", "pod", "db-0", "-o=jsonpath={.spec.nodeName}")
}
