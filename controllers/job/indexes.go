package job

import (
	"slices"
	"sort"
	"strconv"
	"strings"
)

// indexes is a set of completion indexes. Its spans are sorted, and no two of them overlap or touch.
type indexes []span

type span struct{ first, last int }

// parseIndexes reads a sorted list such as "1,3-5". It drops indexes from limit on, and malformed parts.
func parseIndexes(text string, limit int) (set indexes) {
	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.Atoi(from)
		last, errLast := strconv.Atoi(to)
		if last = min(last, limit-1); errFirst != nil || errLast != nil || first > last {
			continue
		}
		if n := len(set); n > 0 && set[n-1].last+1 == first {
			set[n-1].last = last
		} else {
			set = append(set, span{first, last})
		}
	}
	return set
}

// String formats the set as Kubernetes does: three or more consecutive indexes become a range.
func (s indexes) String() string {
	parts := make([]string, len(s))
	for i, each := range s {
		parts[i] = strconv.Itoa(each.first)
		switch {
		case each.last == each.first+1:
			parts[i] += "," + strconv.Itoa(each.last)
		case each.last > each.first:
			parts[i] += "-" + strconv.Itoa(each.last)
		}
	}
	return strings.Join(parts, ",")
}

// find returns the position of the first span that ends at index or later, and whether that span contains index.
func (s indexes) find(index int) (at int, found bool) {
	at = sort.Search(len(s), func(i int) bool { return s[i].last >= index })
	return at, at < len(s) && s[at].first <= index
}

func (s indexes) has(index int) bool {
	_, found := s.find(index)
	return found
}

// skip returns the lowest number from index on that is not in the set.
func (s indexes) skip(index int) int {
	if at, found := s.find(index); found {
		return s[at].last + 1
	}
	return index
}

func (s *indexes) add(index int) {
	at, found := s.find(index)
	if found {
		return
	}
	merged := span{index, index}
	from, to := at, at
	if at > 0 && (*s)[at-1].last == index-1 {
		merged.first, from = (*s)[at-1].first, at-1
	}
	if at < len(*s) && (*s)[at].first == index+1 {
		merged.last, to = (*s)[at].last, at+1
	}
	*s = slices.Replace(*s, from, to, merged)
}

func (s *indexes) remove(index int) {
	at, found := s.find(index)
	if !found {
		return
	}
	rest := []span{{(*s)[at].first, index - 1}, {index + 1, (*s)[at].last}}
	rest = slices.DeleteFunc(rest, func(each span) bool { return each.first > each.last })
	*s = slices.Replace(*s, at, at+1, rest...)
}

func (s indexes) count() (n int) {
	for _, each := range s {
		n += each.last - each.first + 1
	}
	return n
}

// common returns how many indexes are in both sets.
func (s indexes) common(other indexes) (n int) {
	for _, a := range s {
		for at, _ := other.find(a.first); at < len(other) && other[at].first <= a.last; at++ {
			n += min(a.last, other[at].last) - max(a.first, other[at].first) + 1
		}
	}
	return n
}
