package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(data []byte) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, castagnoli))
}

// Entry creates the log entry for a command. The leader adds the checksum here, and it is replicated with the entry.
func Entry(command []byte) raft.Log { return raft.Log{Data: command, Extensions: checksum(command)} }

// Check verifies that an entry is unchanged since the leader created it.
func Check(l *raft.Log) error {
	if l.Type != raft.LogCommand {
		if len(l.Extensions) > 0 {
			return fmt.Errorf("entry %d has a command's checksum, but its type is %v", l.Index, l.Type)
		}
		return nil
	}
	if string(l.Extensions) != string(checksum(l.Data)) {
		return fmt.Errorf("entry %d does not match its checksum", l.Index)
	}
	return nil
}

// Verify reads the whole log, and checks that every entry is present, in order, decodable and matches its checksum. It
// fails with ErrDamaged or ErrMissingKey.
func Verify(log raft.LogStore) (err error) {
	defer RecoverDamage(&err)
	first, err := log.FirstIndex()
	if err != nil {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	last, err := log.LastIndex()
	if err != nil {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	var term uint64
	for i := first; i <= last && last > 0; i++ {
		var l raft.Log
		err := log.GetLog(i, &l)
		if errors.Is(err, ErrMissingKey) || errors.Is(err, ErrDamaged) {
			return err
		}
		if err != nil {
			return fmt.Errorf("%w: entry %d: %v", ErrDamaged, i, err)
		}
		if l.Index != i || l.Term < term {
			return fmt.Errorf("%w: entry %d is out of sequence: it has index %d and term %d", ErrDamaged, i, l.Index, l.Term)
		}
		term = l.Term
		if err := Check(&l); err != nil {
			return fmt.Errorf("%w: %v", ErrDamaged, err)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		if err := fsm.CheckCommand(l.Data); err != nil {
			return fmt.Errorf("%w: entry %d: %v", ErrDamaged, i, err)
		}
	}
	return nil
}
