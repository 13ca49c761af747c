# Everything that YAML writers use and JSON can hold.
plain: text, with:colons #and # a comment
number: 42
negative: -7
fraction: 0.25
huge: 1.5e3
truth: true
shouted: FALSE
word: yes
single: 'it''s'
double: "tab\tquote\" é \u00e9 \U0001F600"
date: 2001-01-01
sexagesimal: 1:30
version: "1.10"
literal: |
  first
    indented

  last
stripped: |-
  no line end
kept: |+
  line ends kept

folded: >
  one
  line

  two
  lines
flow: {a: [1, two, "3"], b: {}}
list:
- a
- - nested
  - deeper
- key: value
  other: value
empty text: ""
anchored: &anchor {a: 1, b: 2}
alias: *anchor
merged:
  <<: *anchor
  b: 3
merged list:
  <<: [{a: 8, c: 9}, *anchor]
? explicit
: value
forced: !!str 12
