package cgroup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

// A machine has the controllers in one version only, so the files stand in for the kernel. The tests of agent/stats read the
// machine's own.
func TestCountersOfBothVersions(t *testing.T) {
	all := Counters{Cache: 8192, Swap: new(uint64(4096)), Periods: 50, ThrottledPeriods: 20, Throttled: 1500 * time.Millisecond,
		Disks: map[string]DiskIO{"8:0": {Reads: 3, Writes: 4, ReadBytes: 1000, WrittenBytes: 2000}, "8:16": {Writes: 1, WrittenBytes: 512}}}
	for name, c := range map[string]struct {
		v2    bool
		files map[string]string
		want  Counters
	}{
		"v1": {false, map[string]string{
			"memory.stat": "cache 1\nswap 2\ntotal_cache 8192\ntotal_swap 4096\n",
			"cpu.stat":    "nr_periods 50\nnr_throttled 20\nthrottled_time 1500000000\n",
			"blkio.throttle.io_service_bytes_recursive": "8:16 Read 0\n8:16 Write 512\n8:0 Read 1000\n8:0 Write 2000\n8:0 Total 3000\nTotal 3512\n",
			"blkio.throttle.io_serviced_recursive":      "8:16 Read 0\n8:16 Write 1\n8:0 Read 3\n8:0 Write 4\n8:0 Total 7\nTotal 8\n",
		}, all},
		"v2": {true, map[string]string{
			"memory.stat": "anon 1\nfile_mapped 2\nfile 8192\n", "memory.swap.current": "4096\n",
			"cpu.stat": "usage_usec 9\nnr_periods 50\nnr_throttled 20\nthrottled_usec 1500000\n",
			"io.stat": "8:16 rbytes=0 wbytes=512 rios=0 wios=1 dbytes=0 dios=0\n7:0 \n" +
				"8:0 rbytes=1000 wbytes=2000 rios=3 wios=4 dbytes=7 dios=8 cost.usage=9\n",
		}, all},
		"v1 with memory alone": {false, map[string]string{"memory.stat": "total_cache 5\ntotal_swapcached 0\n"}, Counters{Cache: 5, Disks: map[string]DiskIO{}}},
		"v2 with memory alone": {true, map[string]string{"memory.stat": "file 5\n"}, Counters{Cache: 5, Disks: map[string]DiskIO{}}},
	} {
		m := mount{dir: t.TempDir(), v2: c.v2}
		if !c.v2 {
			m.controllers = []string{"memory", "cpu", "blkio"}
		}
		g := &Group{path: "/g", mounts: []mount{m}}
		if _, err := g.Counters(); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s, before the group exists: %v", name, err)
		}
		testkit.Must(t, os.Mkdir(g.dir(m), 0o700))
		for file, text := range c.files {
			testkit.Must(t, os.WriteFile(filepath.Join(g.dir(m), file), []byte(text), 0o600))
		}
		if got, err := g.Counters(); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, %v; want %+v", name, got, err, c.want)
		}
	}
}
