# Prints the end of a test run: what was skipped and why, the slowest classes, and the line 'N passed, N failed, N skipped'.
# Reads the .trx files. Exits with 1 unless tests ran and none failed.
# Variables: seconds (the duration of the run), failed_areas (those whose runner failed), fail_on_skip.

function attribute(name) {
  return match($0, " " name "=\"[^\"]*\"") ? substr($0, RSTART + length(name) + 3, RLENGTH - length(name) - 4) : ""
}

BEGIN { RS = "<" }

/^UnitTestResult / {
  test = attribute("testName")
  sub(/\(.*/, "", test)
  outcome = attribute("outcome")
  if (outcome == "Passed") passed++
  else if (outcome != "NotExecuted") failed++
  else skipped++

  class = test
  sub(/^TiKvActors\./, "", class)
  sub(/\.[^.]*$/, "", class)
  split(attribute("duration"), time, ":")
  durations[class] += time[1] * 3600 + time[2] * 60 + time[3]
}

outcome == "NotExecuted" && sub(/^StdOut>/, "") {
  if (!listed[test]++) reasons[$0] = reasons[$0] "\n  " test
  outcome = ""
}

END {
  print "\nSlowest classes (seconds):"
  for (rank = 1; rank <= 10; rank++) {
    slowest = ""
    for (class in durations)
      if (slowest == "" || durations[class] > durations[slowest]) slowest = class
    if (slowest == "") break
    printf "%6.0f  %s\n", durations[slowest], slowest
    delete durations[slowest]
  }

  print ""
  for (reason in reasons) print "skipped: " reason reasons[reason]
  if (fail_on_skip && skipped) print "--fail-on-skip allows no skipped test"
  if (failed_areas != "") print "failed areas: " failed_areas
  if (passed + failed + skipped == 0) print "no test ran; a test of the full tier needs --full"
  printf "took %d min %d s after the build\n", seconds / 60, seconds % 60
  printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
  exit (fail_on_skip && skipped) || failed || failed_areas != "" || !passed
}
