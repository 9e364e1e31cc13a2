//go:build linux

package disk

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/consensus/disk/disktest"
)

const testReserve = 4 << 20

func openReserved(t *testing.T, dir string, onlySpare bool) Storage {
	t.Helper()
	s, err := OpenFiles(dir, hclog.NewNullLogger())
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, s.Close()) })
	s.Reserve.onlySpare = onlySpare
	testkit.Must(t, s.Reserve.Keep(testReserve))
	return s
}

func appendEntry(s Storage, size int) error {
	last, err := s.Log.LastIndex()
	if err != nil {
		return err
	}
	return s.Log.StoreLog(&raft.Log{Index: last + 1, Term: 1, Data: make([]byte, size)})
}

func wantPressure(t *testing.T, s Storage, want Pressure) {
	t.Helper()
	testkit.Must(t, s.Reserve.Refill())
	if got := s.Reserve.Space(); got.Pressure != want {
		t.Fatalf("got %+v, want pressure %d", got, want)
	}
}

func TestTheLogIsWrittenOnAFullDisk(t *testing.T) {
	for _, test := range []struct {
		name      string
		mount     func(testing.TB, int64) *disktest.Disk
		onlySpare bool
	}{
		{"ext4", disktest.Ext4, false},
		{"tmpfs", disktest.Tmpfs, false},
		{"without preallocation", disktest.Tmpfs, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := test.mount(t, 64<<20)
			s := openReserved(t, d.Dir, test.onlySpare)
			for range 100 { // the reserve must move along with the end of the log, without a call of Refill
				testkit.Must(t, appendEntry(s, 64<<10))
			}
			wantPressure(t, s, NoPressure)

			for range 6 { // more starts than there are spare files for
				d.Fill()
				testkit.Must(t, s.Close())
				s = openReserved(t, d.Dir, test.onlySpare)
				if !test.onlySpare {
					d.Fill() // the space that the start has released is taken at once
				}
				for range 10 {
					testkit.Must(t, appendEntry(s, 2<<10))
				}
			}
			if !test.onlySpare {
				wantPressure(t, s, Full)
			}
			if _, err := s.Snapshots.Create(1, 1, 1, raft.Configuration{}, 1, nil); !errors.Is(err, errNoRoomForSnapshot) {
				t.Errorf("a snapshot on the full disk returned %v", err)
			}
			for s.Reserve.Space().Pressure == Full {
				testkit.Must(t, appendEntry(s, 16<<10))
				testkit.Must(t, s.Reserve.Refill())
			}
			wantPressure(t, s, ReserveLow)
			for range 100 {
				testkit.Must(t, appendEntry(s, 2<<10))
			}

			d.Empty()
			wantPressure(t, s, NoPressure)
			if got := s.Reserve.Space().Reserved; got < testReserve {
				t.Errorf("the reserve was rebuilt to %d bytes, want %d", got, testReserve)
			}
		})
	}
}

func TestAShrunkLogKeepsItsReserve(t *testing.T) {
	d := disktest.Tmpfs(t, 128<<20)
	s := openReserved(t, d.Dir, false)
	for range 64 {
		testkit.Must(t, appendEntry(s, 1<<20))
	}
	testkit.Must(t, appendEntry(s, 1))
	testkit.Must(t, s.Log.DeleteRange(1, 64))
	testkit.Must(t, s.Shrink(t.Context()))
	free, _, err := datadir.Space(d.Dir)
	testkit.Must(t, err)
	if free < 100<<20 {
		t.Fatalf("the log was not shrunk: %d MiB are free", free>>20)
	}
	d.Fill()
	for range 100 {
		testkit.Must(t, appendEntry(s, 1<<10))
	}
	wantPressure(t, s, Full)
}

func TestAStartFindsRoomForSmallFiles(t *testing.T) {
	d := disktest.Ext4(t, 64<<20)
	openReserved(t, d.Dir, false)
	d.Fill()
	save := func() error { return datadir.WriteFile(d.Dir+"/certificate", make([]byte, 8<<10)) }
	if err := save(); !datadir.IsFull(err) {
		t.Fatalf("a write to the full disk returned %v", err)
	}
	MakeRoomToStart(d.Dir)
	testkit.Must(t, save())
}
