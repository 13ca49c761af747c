package object

import (
	"regexp"
	"strconv"
	"strings"
)

// Releases up to storage level 6 recorded a few facts only within a sentence. These functions recover them from what
// such a server has stored or sends. They apply only if the field for the fact is empty, and their patterns never
// change.

// legacyAwaitedImages returns the images in the message of a Progressing condition, or "". See AwaitingImages.
func legacyAwaitedImages(message string) string {
	missing, found := strings.CutPrefix(message, "Old Pods keep running: ")
	if !found {
		return ""
	}
	return missing
}

var legacyTemplateSuffix = regexp.MustCompile(` \(in (\S+/templates/\S+)\)$`)

// legacyTemplate returns the template at the end of a problem's message, or "". See Problem.Template.
func legacyTemplate(message string) string {
	if match := legacyTemplateSuffix.FindStringSubmatch(message); match != nil {
		return match[1]
	}
	return ""
}

var legacyDeleteTrailer = regexp.MustCompile(`Delete-Objects: (\d+)`)

// legacyUndeclaredWorkloads returns the number in the trailer that a Recovering condition asks for, or 0. See
// ClusterStatus.UndeclaredWorkloads.
func legacyUndeclaredWorkloads(message string) (count int) {
	if match := legacyDeleteTrailer.FindStringSubmatch(message); match != nil {
		count, _ = strconv.Atoi(match[1])
	}
	return count
}
