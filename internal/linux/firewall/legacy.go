package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"unsafe"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// From linux/netfilter_ipv4/ip_tables.h, linux/netfilter_ipv6/ip6_tables.h and linux/netfilter/x_tables.h.
const (
	getInfo         = 64 // the socket option IPT_SO_GET_INFO
	getEntries      = 65 // the socket option IPT_SO_GET_ENTRIES
	extensionHeader = 32 // the size of the header of a match or a target: size, name, revision
)

// legacyVerdicts are the negative values of the standard target. Other values are offsets to jump to.
var legacyVerdicts = map[int32]verdict{-1: drop, -2: accept, -5: returnToCaller}

// legacyInfo is struct ipt_getinfo.
type legacyInfo struct {
	Name  [32]byte
	_     uint32
	Hooks [5]uint32 // offsets of the base chains
	_     [6]uint32
	Size  uint32
}

// legacyEntry is struct ipt_entry or ip6t_entry. Its matches and its target follow it.
type legacyEntry struct {
	rule               rule
	goTo               bool
	size, target, next int // offsets from the entry's start
}

// decodeEntry reads the entry at the start of b. Both families begin with four addresses, four names and the protocol.
func decodeEntry(family nftables.TableFamily, b []byte) (e legacyEntry, ok bool) {
	size := 112
	flags := 82
	target := 88
	flagGoto := byte(0x02)
	if family == nftables.TableFamilyIPv6 {
		size = 168
		flags = 131
		target = 140
		flagGoto = 0x04
	}
	if len(b) < size {
		return e, false
	}
	n := addressSize(family)
	number := func(at int) int { return int(binary.NativeEndian.Uint16(b[at:])) }
	in := 4 * n
	out := 4*n + unix.IFNAMSIZ
	protocol := 4*n + 4*unix.IFNAMSIZ
	inverted := flags + 1
	e = legacyEntry{
		size:   size,
		target: number(target),
		next:   number(target + 2),
		goTo:   b[flags]&flagGoto != 0,
		rule: rule{
			source:      prefixOf(family, b[:n], b[2*n:3*n]),
			destination: prefixOf(family, b[n:2*n], b[3*n:4*n]),
			inInterface: strings.Replace(unix.ByteSliceToString(b[in:out]), "+", "*", 1),
			conditional: b[out] != 0 || number(protocol) != 0 || b[inverted] != 0 || b[flags]&^flagGoto != 0,
		},
	}
	return e, e.target >= size && e.target+extensionHeader <= e.next && e.next <= len(b)
}

// legacyChains reads INPUT and FORWARD of iptables-legacy, if its filter table is in use.
func legacyChains(family nftables.TableFamily) ([]baseChain, error) {
	// Asking for the table itself would create it.
	names, err := os.ReadFile("/proc/thread-self/net/" + keyword(family) + "_tables_names")
	unused := err == nil && !slices.Contains(strings.Fields(string(names)), "filter")
	if errors.Is(err, fs.ErrNotExist) || unused {
		return nil, nil
	}
	var table map[string][]rule
	if err == nil {
		table, err = readLegacy(family)
	}
	if err != nil {
		return nil, fmt.Errorf("firewall: read the filter table of %stables-legacy: %w", keyword(family), err)
	}
	return []baseChain{{name: "INPUT", family: family, input: true, table: table}, {name: "FORWARD", family: family, table: table}}, nil
}

// readLegacy returns the rules of the filter table by chain. A failed system call yields a bare errno, which legacyChains
// wraps.
func readLegacy(family nftables.TableFamily) (map[string][]rule, error) {
	domain := unix.AF_INET
	level := unix.SOL_IP
	if family == nftables.TableFamilyIPv6 {
		domain = unix.AF_INET6
		level = unix.SOL_IPV6
	}
	fd, err := unix.Socket(domain, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	var info legacyInfo
	copy(info.Name[:], "filter")
	if err := getsockopt(fd, level, getInfo, unsafe.Pointer(&info), uint32(unsafe.Sizeof(info))); err != nil {
		return nil, err
	}
	// struct ipt_get_entries has the name, the size, and the entries aligned to 64 bits.
	const header = 40
	buf := make([]byte, header+info.Size)
	nameSize := copy(buf, info.Name[:])
	binary.NativeEndian.PutUint32(buf[nameSize:], info.Size)
	if err := getsockopt(fd, level, getEntries, unsafe.Pointer(&buf[0]), uint32(len(buf))); err != nil {
		return nil, err
	}
	return parseLegacy(family, buf[header:], map[int]string{
		int(info.Hooks[unix.NF_INET_LOCAL_IN]):  "INPUT",
		int(info.Hooks[unix.NF_INET_FORWARD]):   "FORWARD",
		int(info.Hooks[unix.NF_INET_LOCAL_OUT]): "OUTPUT",
	})
}

func getsockopt(fd, level, option int, value unsafe.Pointer, size uint32) error {
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), uintptr(option), uintptr(value), uintptr(unsafe.Pointer(&size)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}

// parseLegacy splits entries into chains. starts maps offsets to base chains, and the other chains are added to it.
func parseLegacy(family nftables.TableFamily, entries []byte, starts map[int]string) (map[string][]rule, error) {
	type placedRule struct {
		rule           rule
		offset, target int
	}
	var rules []placedRule
	var e legacyEntry
	for offset := 0; offset < len(entries); offset += e.next {
		rest := entries[offset:]
		var ok bool
		e, ok = decodeEntry(family, rest)
		if !ok {
			return nil, fmt.Errorf("the entry at offset %d is malformed", offset)
		}
		p := placedRule{rule: e.conditions(rest[e.size:e.target]), offset: offset}
		name := extensionName(rest[e.target:])
		data := rest[e.target+extensionHeader : e.next]
		switch {
		case name == "ERROR": // the heading of a user's chain
			starts[offset+e.next] = unix.ByteSliceToString(data)
		case name == "REJECT":
			p.rule.verdict = drop
		case name == "" && len(data) >= 4:
			code := int32(binary.NativeEndian.Uint32(data))
			switch {
			case code < 0:
				p.rule.verdict = legacyVerdicts[code]
			case e.goTo:
				p.rule.verdict = goTo
				p.target = int(code)
			default:
				p.rule.verdict = jump
				p.target = int(code)
			}
		}
		rules = append(rules, p)
	}
	table := map[string][]rule{}
	chain := ""
	for _, p := range rules {
		if name, ok := starts[p.offset]; ok {
			chain = name
		}
		p.rule.target = starts[p.target]
		table[chain] = append(table[chain], p.rule)
	}
	return table, nil
}

func (e *legacyEntry) conditions(matches []byte) rule {
	onlyComment := len(matches) >= extensionHeader && extensionName(matches) == "comment" &&
		int(binary.NativeEndian.Uint16(matches)) == len(matches)
	r := e.rule
	if len(matches) > 0 && !onlyComment {
		r.conditional = true
	}
	return r
}

func extensionName(b []byte) string { return unix.ByteSliceToString(b[2 : extensionHeader-1]) }
