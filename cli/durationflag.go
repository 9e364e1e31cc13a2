package cli

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// durationValue is the value of every duration flag. Unlike pflag's own type, it accepts days.
type durationValue time.Duration

// durationFlag is like pflag's DurationVar, for a durationValue.
func durationFlag(flags *pflag.FlagSet, target *time.Duration, name string, value time.Duration, usage string) {
	*target = value
	flag := flags.VarPF((*durationValue)(target), name, "", usage)
	if value == 0 {
		flag.DefValue = "0" // the help omits this default, but would print "0s"
	}
}

func (d *durationValue) Type() string { return "duration" }

func (d *durationValue) String() string { return time.Duration(*d).String() }

func (d *durationValue) Set(text string) error {
	parsed, err := parseDuration(text)
	if err != nil {
		return err
	}
	*d = durationValue(parsed)
	return nil
}

// durationPairs is the value of a flag with a list of KEY=DURATION. It converts days to hours, because the code that reads
// the list only knows Go's units.
type durationPairs struct{ pflag.Value }

// durationPairsFlag is like pflag's StringSliceVar, for durationPairs.
func durationPairsFlag(flags *pflag.FlagSet, target *[]string, name, usage string) {
	flags.StringSliceVar(target, name, nil, usage)
	flag := flags.Lookup(name)
	flag.Value = durationPairs{flag.Value}
	flag.DefValue = "" // the help omits this default, but would print "[]"
}

func (p durationPairs) Set(list string) error { return p.Value.Set(daysToHours(list)) }

// daysToHours rewrites the durations with days in a comma-separated list of KEY=DURATION. It leaves invalid entries
// unchanged, so that the code that reads the list reports them.
func daysToHours(list string) string {
	pairs := strings.Split(list, ",")
	for i, pair := range pairs {
		key, text, _ := strings.Cut(pair, "=")
		parsed, err := parseDuration(strings.TrimSpace(text))
		if err == nil && strings.Contains(text, "d") {
			pairs[i] = key + "=" + parsed.String()
		}
	}
	return strings.Join(pairs, ",")
}

var (
	errInvalidDuration = errors.New("use a duration with a unit, such as 90s, 1h30m or 2d")
	errDurationTooLong = errors.New("the duration is too long; the limit is about 292 years")
	// wellFormedDuration matches the syntax of a duration, whatever its length.
	wellFormedDuration = regexp.MustCompile(`^[-+]?(\d*\.?\d+(d|h|m|s|ms|us|ns))(\d*\.?\d+(h|m|s|ms|us|ns))*$`)
	// durationWithDays captures the sign, the days, and the smaller units.
	durationWithDays = regexp.MustCompile(`^([-+]?)([0-9.]+)d([^-+]*)$`)
)

// parseDuration is like time.ParseDuration, but the first unit may be d, for days of 24 hours.
func parseDuration(text string) (time.Duration, error) {
	parts := durationWithDays.FindStringSubmatch(text)
	if parts == nil {
		parsed, err := time.ParseDuration(text)
		if err != nil {
			return 0, durationError(text)
		}
		return parsed, nil
	}
	const hoursPerDay = 24
	daysAsHours, err := time.ParseDuration(parts[2] + "h")
	if err != nil {
		return 0, durationError(text)
	}
	rest, err := time.ParseDuration("0s" + parts[3])
	if err != nil || daysAsHours > (math.MaxInt64-rest)/hoursPerDay {
		return 0, durationError(text)
	}
	total := daysAsHours*hoursPerDay + rest
	if parts[1] == "-" {
		return -total, nil
	}
	return total, nil
}

// durationError explains why text could not be parsed. The errors of time.ParseDuration do not set an overflow apart.
func durationError(text string) error {
	if wellFormedDuration.MatchString(text) {
		return errDurationTooLong
	}
	return errInvalidDuration
}
