package object

import "strings"

// ImageName returns an image without its tag and digest. A colon before a slash begins the port of a registry.
func ImageName(image string) string {
	image, _, _ = strings.Cut(image, "@")
	if colon := strings.LastIndexByte(image, ':'); colon > strings.LastIndexByte(image, '/') {
		return image[:colon]
	}
	return image
}
