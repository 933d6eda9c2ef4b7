# Functions that ./tkv and tests/run share.

# show_progress DOTNET-COMMAND: reads the output of a build, and prints a line for each project that is finished.
show_progress() {
  local project arrow path
  while read -r project arrow path; do
    [[ $arrow == '->' && $path == *.dll ]] || continue
    printf '%5d s  %s\n' "$SECONDS" "$project" >&2
    [[ $project != Host || $1 != publish ]] || echo "tkv: compiling it to machine code, so that commands start quickly ..." >&2
  done
}
