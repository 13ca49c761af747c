package rules

import (
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
)

func readBool(to *bool, value string) string {
	parsed, err := strconv.ParseBool(value)
	if err != nil {
		return `must be "true" or "false"`
	}
	*to = parsed
	return ""
}

// oneOf returns a reader that accepts only the given values. field is nil if the value need not be stored.
func oneOf(field func(*settings) *string, values ...string) annotationReader {
	return func(s *settings, value string) string {
		if !slices.Contains(values, value) {
			return "this value is not supported: must be " + strings.Join(values, " or ")
		}
		if field != nil {
			*field(s) = value
		}
		return ""
	}
}

// readAppRoot parses app-root. It ignores the value "/", which would cause a redirect loop.
func readAppRoot(s *settings, value string) string {
	if !strings.HasPrefix(value, "/") || strings.ContainsAny(value, "?#$ ") {
		return "must be a path, such as /app"
	}
	if value != "/" {
		s.appRoot = value
	}
	return ""
}

var rewriteTargetPattern = regexp.MustCompile(`^(/|\$\d)([^$?#\s]|\$\d)*$`)

func readTarget(s *settings, value string) string {
	if !rewriteTargetPattern.MatchString(value) {
		return "must be a path such as /$2, where $1, $2 … are capture groups of the Ingress's paths"
	}
	s.rewriteTarget = value
	return ""
}

func readProtocol(s *settings, value string) string {
	s.protocol = map[string]string{
		"HTTP":  ingress.HTTP,
		"HTTPS": ingress.HTTPS,
		"GRPC":  ingress.H2C,
		"GRPCS": ingress.HTTPS,
	}[strings.ToUpper(value)]
	if s.protocol == "" {
		return "this protocol is not supported: must be HTTP, HTTPS, GRPC or GRPCS"
	}
	return ""
}

var sizePattern = regexp.MustCompile(`^(\d+)([kmg]?)$`)

// readSize parses a size in nginx's notation.
func readSize(to *int64, value string) string {
	const invalid = "must be a number of bytes, such as 512k, 8m or 1g; 0 means no limit"
	parts := sizePattern.FindStringSubmatch(strings.ToLower(value))
	if parts == nil {
		return invalid
	}
	shift := map[string]int{"k": 10, "m": 20, "g": 30}[parts[2]]
	n, err := strconv.ParseInt(parts[1], 10, 64)
	if err != nil || n > math.MaxInt64>>shift {
		return invalid
	}
	*to = n << shift
	return ""
}

// maxSeconds is a year. A longer timeout is probably a typo, and could overflow a time.Duration.
const maxSeconds = 365 * 24 * 60 * 60

func readSeconds(to *time.Duration, value string) string {
	n, err := strconv.Atoi(strings.TrimSuffix(value, "s"))
	if err != nil || n < 1 || n > maxSeconds {
		return `must be a number of seconds, such as "60"`
	}
	*to = time.Duration(n) * time.Second
	return ""
}

func readSources(s *settings, value string) string { return readRanges(&s.limits.Sources, value) }

func readRanges(to *[]netip.Prefix, value string) string {
	for text := range strings.SplitSeq(value, ",") {
		prefix, err := traefik.ParsePrefix(text)
		if err != nil {
			return "must be a comma-separated list of IP addresses or CIDRs, such as 10.0.0.0/8,192.0.2.7"
		}
		*to = append(*to, prefix)
	}
	slices.SortFunc(*to, netip.Prefix.Compare)
	return ""
}
