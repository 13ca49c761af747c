package job

import (
	"slices"
	"sort"
	"strconv"
	"strings"
)

// indexSet is a set of completion indexes. Its intervals are sorted, and no two of them overlap or touch.
type indexSet []interval

type interval struct{ first, last int }

// parseIndexes reads a sorted list such as "1,3-5". It drops malformed parts, and indexes at or above limit.
func parseIndexes(text string, limit int) (set indexSet) {
	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.Atoi(from)
		last, errLast := strconv.Atoi(to)
		last = min(last, limit-1)
		if errFirst != nil || errLast != nil || first > last {
			continue
		}
		if n := len(set); n > 0 && set[n-1].last+1 == first {
			set[n-1].last = last
		} else {
			set = append(set, interval{first, last})
		}
	}
	return set
}

// String formats the set as Kubernetes does: three or more consecutive indexes become a range.
func (s indexSet) String() string {
	parts := make([]string, len(s))
	for i, span := range s {
		parts[i] = strconv.Itoa(span.first)
		switch {
		case span.last == span.first+1:
			parts[i] += "," + strconv.Itoa(span.last)
		case span.last > span.first:
			parts[i] += "-" + strconv.Itoa(span.last)
		}
	}
	return strings.Join(parts, ",")
}

// find returns the position of the first interval that ends at index or later, and whether that interval contains
// index.
func (s indexSet) find(index int) (pos int, found bool) {
	pos = sort.Search(len(s), func(i int) bool { return s[i].last >= index })
	return pos, pos < len(s) && s[pos].first <= index
}

func (s indexSet) has(index int) bool {
	_, found := s.find(index)
	return found
}

// nextAbsent returns the lowest number at or above index that is not in the set.
func (s indexSet) nextAbsent(index int) int {
	if pos, found := s.find(index); found {
		return s[pos].last + 1
	}
	return index
}

func (s *indexSet) add(index int) {
	pos, found := s.find(index)
	if found {
		return
	}
	merged := interval{index, index}
	from, to := pos, pos
	if pos > 0 && (*s)[pos-1].last == index-1 {
		merged.first, from = (*s)[pos-1].first, pos-1
	}
	if pos < len(*s) && (*s)[pos].first == index+1 {
		merged.last, to = (*s)[pos].last, pos+1
	}
	*s = slices.Replace(*s, from, to, merged)
}

func (s *indexSet) remove(index int) {
	pos, found := s.find(index)
	if !found {
		return
	}
	rest := []interval{{(*s)[pos].first, index - 1}, {index + 1, (*s)[pos].last}}
	rest = slices.DeleteFunc(rest, func(span interval) bool { return span.first > span.last })
	*s = slices.Replace(*s, pos, pos+1, rest...)
}

func (s indexSet) count() (n int) {
	for _, span := range s {
		n += span.last - span.first + 1
	}
	return n
}

// countCommon returns how many indexes are in both sets.
func (s indexSet) countCommon(other indexSet) (n int) {
	for _, a := range s {
		for pos, _ := other.find(a.first); pos < len(other) && other[pos].first <= a.last; pos++ {
			n += min(a.last, other[pos].last) - max(a.first, other[pos].first) + 1
		}
	}
	return n
}
