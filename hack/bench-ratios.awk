# Prints the median of each metric in two outputs of `go test -bench`, and their ratio. See bench-compare.sh.

# A benchmark that prints something ends the line with its name, so its results may come on a later line.
/^Benchmark/ { name = substr($1, length("Benchmark") + 1); $1 = ""; $0 = $0 }

name != "" && /^[ \t]*[0-9]+([ \t]+[-+.0-9e]+ [^ \t]+)+$/ {
	for (i = 2; i < NF; i += 2) {
		row = name " " $(i + 1)
		if (!(row in seen)) {
			seen[row]
			rows[++total] = row
		}
		for (at = ++count[side, row]; at > 1 && sorted[side, row, at - 1] > $i + 0; at--)
			sorted[side, row, at] = sorted[side, row, at - 1]
		sorted[side, row, at] = $i + 0
	}
	name = ""
}

function median(side, row, n) {
	n = count[side, row]
	return n ? (sorted[side, row, int((n + 1) / 2)] + sorted[side, row, int(n / 2) + 1]) / 2 : "-"
}

function shown(value) { return value == "-" ? value : sprintf(value >= 1000 ? "%.0f" : "%.4g", value) }

END {
	format = "%-64s %12s %12s %6s\n"
	printf format, "benchmark and metric", base, "this tree", "ratio"
	for (r = 1; r <= total; r++) {
		before = median("base", rows[r])
		after = median("new", rows[r])
		ratio = before == "-" || after == "-" || before == 0 ? "-" : sprintf("%.2f", after / before)
		printf format, rows[r], shown(before), shown(after), ratio
	}
}
