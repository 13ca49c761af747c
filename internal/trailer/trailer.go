// Package trailer finds the trailers of a commit message: the "Key: value" lines at its end. Trailers delete data, and
// Git hosts copy the description of a pull request into the message. So a line that is only quoted must never count.
// Start at Values.
package trailer

import (
	"regexp"
	"slices"
	"strings"
)

// The keys of the trailers that packages below plan print. Package plan has the other keys.
const (
	ReplaceClusterKey = "Replace-Cluster-Key"
	DeleteVolume      = "Delete-Volume"
	KeepVolume        = "Keep-Volume"
	RestoreVolume     = "Restore-Volume"
	AcceptDataLoss    = "Accept-Data-Loss"
	StopJob           = "Stop-Job"
	SkipChecks        = "Skip-Checks"
)

// SkipChecksAdvice is the way forward for a commit that waits for a check.
const SkipChecksAdvice = `push a commit with the line "` + SkipChecks + `: REASON"`

var (
	// footer matches the lines other than trailers that Git and its hosts append to a message.
	footer = regexp.MustCompile(`(?m)^(` + strings.Join([]string{
		`\(cherry picked from commit \w+\)`,
		`# Conflicts:(\n#\t.*)*`,
		`Squashed commit of the following:(\n(commit \w+|(Author|Date|Merge): .*|    .*|)$)*`,
		`(?i:closes|fixes|resolves) \S*\d(,? (and )?\S*\d)*\.?`,
		`-{9}`,                         // GitHub and Gitea, before Co-authored-by
		`See merge request \S*!\d+`,    // GitLab
		`Merge in \S+ from \S+ to \S+`, // Bitbucket Data Center
		`\* commit '\w+':(\n  .*)*`,    // Bitbucket Data Center
		`Related work items: #.*`,      // Azure DevOps
	}, "|") + `)$`)

	trailingSpace  = regexp.MustCompile(`(?m)[ \t\r]+$`)
	paragraphBreak = regexp.MustCompile(`\n{2,}`)

	// trailerParagraph matches a paragraph in which each line is a trailer, or is indented to continue one.
	trailerParagraph = regexp.MustCompile(`^((\w+-[\w-]+:.*|\w+: .+)(\n[ \t].*)*(\n|$))+$`)
	// sentence matches a line that may be prose, such as "Note: do not merge this".
	sentence = regexp.MustCompile(`(?m)^\w+: .*[^,\n] `)
)

// Values returns the values of a message's trailers with a key, whatever its case.
//
// Git reads only the last paragraph. Values reads all paragraphs at the end that have nothing but trailers, because
// each -m of git commit adds a paragraph, and so do Git hosts. A message may consist of trailers alone.
func Values(key, message string) (values []string) {
	for _, paragraph := range closingParagraphs(message) {
		for line := range strings.Lines(paragraph) {
			name, value, _ := strings.Cut(line, ":")
			if strings.EqualFold(name, key) {
				values = append(values, strings.TrimSpace(value))
			}
		}
	}
	return values
}

// closingParagraphs returns the paragraphs that hold a message's trailers.
func closingParagraphs(message string) []string {
	message = trailingSpace.ReplaceAllString(message, "")
	message = footer.ReplaceAllString(message, "")
	paragraphs := paragraphBreak.Split(strings.Trim(message, "\n"), -1)
	for i, paragraph := range slices.Backward(paragraphs) {
		if !trailerParagraph.MatchString(paragraph) {
			return paragraphs[i+1:]
		}
		if sentence.MatchString(paragraph) {
			return paragraphs[i:]
		}
	}
	return paragraphs
}

// Mention is a "Key: value" anywhere in a text.
type Mention struct {
	Key, Value string
	IsTrailer  bool
}

// String returns the mention as a line of a commit message.
func (m Mention) String() string { return m.Key + ": " + m.Value }

// Mentions returns each distinct mention of the keys in a text.
func Mentions(keys []string, text string) (mentions []Mention) {
	for _, key := range keys {
		matches := regexp.MustCompile("(?i)"+key+":([^\n`\"]*)").FindAllStringSubmatch(text, -1)
		if len(matches) == 0 {
			continue
		}
		seen := map[string]bool{"": true}
		add := func(m Mention) {
			if !seen[m.Value] {
				seen[m.Value] = true
				mentions = append(mentions, m)
			}
		}
		for _, value := range Values(key, text) {
			add(Mention{Key: key, Value: value, IsTrailer: true})
		}
		for _, match := range matches {
			add(Mention{Key: key, Value: strings.TrimSpace(match[1])})
		}
	}
	return mentions
}
