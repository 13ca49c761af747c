package command

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/spf13/pflag"
)

const day = 24 * time.Hour

// dayDuration is a duration that may start with days, such as 30d or 1d12h.
type dayDuration time.Duration

// DaysValue returns the value for a flag that takes such a duration.
func DaysValue(d *time.Duration) pflag.Value { return (*dayDuration)(d) }

var leadingDays = regexp.MustCompile(`^([0-9.]+)d([0-9].*)?$`)

func (d *dayDuration) Set(text string) error {
	if parts := leadingDays.FindStringSubmatch(text); parts != nil {
		days, err := strconv.ParseFloat(parts[1], 64)
		if err != nil || days*float64(day) >= math.MaxInt64 {
			return errors.New("invalid number of days")
		}
		text = time.Duration(days*float64(day)).String() + parts[2]
	}
	parsed, err := time.ParseDuration(text)
	*d = dayDuration(parsed)
	return err
}

func (d *dayDuration) String() string {
	value := time.Duration(*d)
	if value > 0 && value%day == 0 {
		return strconv.Itoa(int(value/day)) + "d"
	}
	return value.String()
}

func (*dayDuration) Type() string { return "lifetime" }
