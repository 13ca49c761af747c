package object

import (
	"fmt"
	"strconv"
	"strings"
)

// changedAtAnnotation on a Source holds the object's path:line in Spec.Commit, if the object has moved since.
const changedAtAnnotation = "mainstay.dev/changed-at"

// ChangedAt returns where the object is in Spec.Commit, the commit that last changed it. Spec.Path and Spec.Line
// are where it is declared now.
func (s *Source) ChangedAt() (path string, line int) {
	at := s.Annotations[changedAtAnnotation]
	colon := strings.LastIndexByte(at, ':')
	if colon < 0 {
		return s.Spec.Path, s.Spec.Line
	}
	line, err := strconv.Atoi(at[colon+1:])
	if err != nil {
		return s.Spec.Path, s.Spec.Line
	}
	return at[:colon], line
}

// Move records that the object is now declared elsewhere, although nothing in it has changed.
func (s *Source) Move(path string, line int) {
	changedPath, changedLine := s.ChangedAt()
	s.Spec.Path, s.Spec.Line = path, line
	if changedPath == path && changedLine == line {
		delete(s.Annotations, changedAtAnnotation)
		return
	}
	if s.Annotations == nil {
		s.Annotations = map[string]string{}
	}
	s.Annotations[changedAtAnnotation] = fmt.Sprintf("%s:%d", changedPath, changedLine)
}

// Change records that a commit has changed the object.
func (s *Source) Change(to SourceSpec) {
	s.Spec = to
	delete(s.Annotations, changedAtAnnotation)
}
