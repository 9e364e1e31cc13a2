package table

import (
	"encoding/binary"
	"math"
	"strconv"
)

const (
	hourSteps   = 60
	daySteps    = 288
	stepMinutes = 5
	valueBytes  = 4
)

// Value is a point of a series.
type Value float32

var gap = Value(math.NaN())

// Known is false for a gap.
func (v Value) Known() bool { return v >= 0 && v <= math.MaxFloat32 }

// MarshalJSON writes a gap as null.
func (v Value) MarshalJSON() ([]byte, error) {
	if !v.Known() {
		return []byte("null"), nil
	}
	return strconv.AppendFloat(nil, float64(v), 'g', -1, 32), nil
}

// UnmarshalJSON reads null as a gap.
func (v *Value) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		*v = gap
		return nil
	}
	f, err := strconv.ParseFloat(string(text), 32)
	if err != nil {
		return err
	}
	*v = Value(f)
	return nil
}

// ring holds the newest values of a series, in the form that they have on disk. Steps count from the Unix epoch.
type ring []byte

func (r ring) steps() int64 { return int64(len(r) / valueBytes) }

func (r ring) slot(step int64) []byte { return r[(step%r.steps()+r.steps())%r.steps()*valueBytes:] }

func (r ring) at(step int64) Value {
	return Value(math.Float32frombits(binary.LittleEndian.Uint32(r.slot(step))))
}

func (r ring) set(step int64, v Value) {
	binary.LittleEndian.PutUint32(r.slot(step), math.Float32bits(float32(v)))
}

// move clears the slots that change their meaning when the newest step changes, in either direction.
func (r ring) move(from, to int64) {
	for i := range min(max(to-from, from-to), r.steps()) {
		r.set(max(from, to)-i, gap)
	}
}

// until returns a full ring of values that ends with the step end.
func (r ring) until(end, newest int64) []Value {
	values := make([]Value, 0, r.steps())
	for step := end - r.steps() + 1; step <= end; step++ {
		v := gap
		if step <= newest && step > newest-r.steps() {
			v = r.at(step)
		}
		values = append(values, v)
	}
	return values
}
