package display

import "strings"

// Closest returns the known word that name probably misspells, "" if none is similar.
func Closest(name string, known []string) string {
	best, minDistance := "", 1+max(1, min(3, len(name)/3))
	for _, word := range known {
		distance := editDistance(strings.ToLower(name), strings.ToLower(word))
		if distance < minDistance {
			best, minDistance = word, distance
		}
	}
	return best
}

// editDistance returns the edit distance of two names: how many letters have to be inserted, deleted, replaced, or
// swapped with their neighbour. It returns 64 if either name is longer than 64 bytes.
func editDistance(a, b string) int {
	if len(a) > 64 || len(b) > 64 {
		return 64
	}
	row := make([]int, len(b)+1) // distances from the first i letters of a to each prefix of b
	for j := range row {
		row[j] = j
	}
	var prevRow, prevPrevRow []int
	for i := 1; i <= len(a); i++ {
		prevPrevRow = prevRow
		prevRow = row
		row = make([]int, len(b)+1)
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(prevRow[j]+1, row[j-1]+1, prevRow[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], prevPrevRow[j-2]+1)
			}
		}
	}
	return row[len(b)]
}
