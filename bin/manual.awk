# manual.awk - makes a man page from sections of the pages in conf/manual, so that the two never differ.
#
# Variables: page, such as "mailraftd.8"; version; summary; guide: where the manual is installed; sections: the
#            headings, with "|" between them. A section includes those below it.
# Code:      blocks may be fenced or indented.
# Tables:    each row becomes a paragraph under its first cell.
# Errors:    the script fails if a section is missing.

function escape(text) {
    gsub(/\\/, "\\e", text)
    gsub(/-/, "\\-", text)
    return "\\&" text
}

function prose(text) {
    while (match(text, /\[[^][]+\]\(/))
        text = substr(text, 1, RSTART - 1) substr(text, RSTART + 1, RLENGTH - 3) "](" substr(text, RSTART + RLENGTH)
    gsub(/\]\([^)]*\)|^ +/, "", text)
    text = escape(text)
    while (sub(/`|\*\*?/, bold ? "\\fR" : "\\fB", text))
        bold = !bold
    return text
}

function print_row(    cells, count, i) {
    count = split($0, cells, / *\| */)
    print ".TP\n" prose(cells[2])
    for (i = 3; i < count; i++)
        print prose((tolower(columns[i]) == "meaning" ? "" : columns[i] ": ") cells[i]) "\n.br"
}

BEGIN {
    name = substr(page, 1, length(page) - 2)
    print ".TH " toupper(name) " " substr(page, length(page)) " \"\" \"mailraft " version "\"\n.nr HY 0\n.nh\n.ad l"
    print ".SH NAME\n" name " \\- " summary
}

/^ *```/ {
    margin = index($0, "`")
    is_fenced = !is_fenced
    if (wanted)
        print is_fenced ? ".EX" : ".EE"
    next
}

is_fenced {
    if (wanted)
        print escape(substr($0, margin))
    next
}

/^#/ {
    depth = length($1)
    sub(/^#+ /, "")
    if (!wanted || depth <= wanted_depth) {
        found += wanted = index("|" sections "|", "|" $0 "|") > 0
        wanted_depth = depth
    }
    in_table = 0
    if (wanted)
        print ".SH " toupper($0)
    next
}

!wanted || /^\|-/   { next }
/^$/                { print ".PP"; in_table = in_text = 0; next }
/^\|/ && !in_table  { in_table = split($0, columns, / *\| */); next }
/^\|/               { print_row(); next }
/^    / && !in_text { print ".EX\n" escape(substr($0, 5)) "\n.EE"; next }
/^(-|[0-9]+\.) /    { print ".IP " ($1 == "-" ? "\\(bu" : $1) " 3"; $1 = "" }
                    { print prose($0); in_text = 1 }

END {
    print ".SH SEE ALSO\n.BR " (name == "mailraftd" ? "mailraft.json (5)" : "mailraftd (8)") "\n.PP"
    print prose("This page is a part of the manual in `" guide "`. The examples are in the directory above it.")
    if (found != split(sections, headings, "|")) {
        print "the manual lacks one of these sections: " sections >"/dev/stderr"
        exit 1
    }
}
