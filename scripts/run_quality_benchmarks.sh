#!/usr/bin/env bash
# Run the quality benchmarks, each against a node of its own on fresh data, and show which aims are met.
# benchmarks/README.md says what they measure. Needs the project's .venv (`make bench` or `make setup`).
#
#   DATA_DIR              where `make data` has put the data                 (downloads)
#   LONGMEMEVAL_DATASET   LongMemEval's file                                 (DATA_DIR/data/longmemeval_s_dev.json.xz)
#   LOCOMO_DATASET        LoCoMo's file; LOCOMO_AUDIT corrects its evidence  (DATA_DIR/data/locomo_dev.json.xz)
#   BEAM_DATASET          BEAM's file or folder of chats; BEAM_TIER its tier (DATA_DIR/data/beam_100k_dev.json.xz)
#   BEAM_500K_DATASET     BEAM's longer chats                                (DATA_DIR/data/beam_500k_dev.json.xz)
#   RUN_LONGMEMEVAL, RUN_LOCOMO, RUN_BEAM    0 leaves one out                (1)
#   RUN_SPEED             0: no times of searches and contexts while SPEED_MESSAGES (100000) are stored (1)
#   RUN_MINILM            1: LoCoMo once more, with the MiniLM embedder      (1)
#   RUN_RERANKER          1: LoCoMo and BEAM once more, with the reranker    (1)
#   QUALITY_MODE          retrieval, qa, or judged                           (retrieval)
#                         judged: QA of LongMemEval and LoCoMo with notes and verdicts, in RESULTS_DIR/judged; always resumes
#   START_ENGRAM          0: use the server that is at ENGRAM_URL            (1)
#   ENGRAM_URL            where a node is started, or is                     (http://127.0.0.1:3002)
#   ENGRAM_COMMAND        what starts it                                     (the project's engram serve)
#   RESULTS_DIR           where the runs write                               (benchmarks/results/quality/runs)
#   LONGMEMEVAL_OUTPUT_DIR, BEAM_OUTPUT_DIR   where these do                 (RESULTS_DIR/longmemeval, RESULTS_DIR/beam)
#   BEAM_RESULT_FILE_NAME of each chat's answers, in QA                      (engram_answers.json)
#   KEEP_DIR              where the numbers and the picture go; empty: nowhere (benchmarks/results/quality)
#   PYTHON                                                                   (.venv/bin/python)
#
# Arguments are passed on to each benchmark but the one of times: --resume, --limit 2, --llm-base-url URL, ...
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

python=${PYTHON:-.venv/bin/python}
data=${DATA_DIR:-downloads}
[[ ! -d $data/data ]] || data=$data/data # DATA_DIR may also hold the files themselves
url=${ENGRAM_URL:-http://127.0.0.1:3002}
export -n ENGRAM_URL ENGRAM_COMMAND # a node refuses to start with a setting of this prefix that it does not know
mode=${QUALITY_MODE:-retrieval}
results=${RESULTS_DIR:-benchmarks/results/quality/runs}
[[ $mode != judged ]] || results=$results/judged
keep=${KEEP_DIR-benchmarks/results/quality}
longmemeval=${LONGMEMEVAL_DATASET:-$data/longmemeval_s_dev.json.xz}
locomo=${LOCOMO_DATASET:-$data/locomo_dev.json.xz}
audit=${LOCOMO_AUDIT-$data/locomo_audit_errors.json.xz}
beam=${BEAM_DATASET:-$data/beam_100k_dev.json.xz}
beam_500k=${BEAM_500K_DATASET:-$data/beam_500k_dev.json.xz}

# One hundred hits, as the session level needs; no marker messages, and whole messages, as an agent writes them.
start=() # to the bash of macOS an empty array is unset
[[ ${START_ENGRAM:-1} == 0 ]] || start=(--start-engram ${ENGRAM_COMMAND:+--engram-command "$ENGRAM_COMMAND"})
common=(--mode "${mode/judged/qa}" --engram-url "$url" --top-k 100 --no-inject-session-markers ${start[@]+"${start[@]}"})
whole=(--max-message-chars 262144)
runs=()
status=0

run() { # NAME FOLDER DATASET, and what is its own
    local name=$1 folder=$2 dataset=$3
    shift 3
    if [[ ! -e $dataset ]]; then
        echo "SKIP ${folder##*/}: no $dataset; \`make data\` downloads it" >&2
        return
    fi
    echo "== ${folder##*/}: $dataset" >&2
    "$python" "benchmarks/${name}_engram.py" --dataset "$dataset" --output-dir "$folder" "${common[@]}" "$@" || {
        status=$?
        [[ $status == 3 ]] || exit "$status" # 3: some answers or verdicts failed, which need not stop the next benchmark
    }
    runs+=("$folder")
}

run_minilm() {
    if [[ ${START_ENGRAM:-1} == 0 ]]; then
        echo "SKIP locomo-minilm: START_ENGRAM=0, and the embedder of a node that runs is its own" >&2
    else
        run locomo "$results/locomo-minilm" "$locomo" ${audit:+--audit "$audit"} --embedder minilm "$@"
    fi
}

run_reranker() {
    if [[ ${START_ENGRAM:-1} == 0 ]]; then
        echo "SKIP reranker: START_ENGRAM=0, and the reranker of a node that runs is its own" >&2
        return
    fi
    # Without contexts: each would be read again, too.
    set -- --reranker minilm --context-tokens none "$@"
    [[ ${RUN_LOCOMO:-1} == 0 ]] || run locomo "$results/locomo-reranker" "$locomo" ${audit:+--audit "$audit"} "$@"
    [[ ${RUN_BEAM:-1} == 0 ]] || run beam "$results/beam-reranker" "$beam" "${whole[@]}" ${BEAM_TIER:+--tier "$BEAM_TIER"} "$@"
    [[ ${RUN_BEAM:-1} == 0 ]] || run beam "$results/beam-500k-reranker" "$beam_500k" "${whole[@]}" "$@"
}

run_speed() {
    local given=() dataset
    for dataset in "$longmemeval" "$locomo" "$beam"; do
        [[ ! -e $dataset ]] || given+=(--data "$dataset")
    done
    [[ ${#given[@]} != 0 ]] || return 0
    echo "== speed: ${SPEED_MESSAGES:-100000} messages stored" >&2
    "$python" -m benchmarks.quality.speed "${given[@]}" --output-dir "$results/speed" --engram-url "$url" \
        --messages "${SPEED_MESSAGES:-100000}" ${start[@]+"${start[@]}"}
    runs+=("$results/speed")
}

run_longmemeval_and_locomo() {
    [[ ${RUN_LONGMEMEVAL:-1} == 0 ]] || run longmemeval "${LONGMEMEVAL_OUTPUT_DIR:-$results/longmemeval}" "$longmemeval" "$@"
    [[ ${RUN_LOCOMO:-1} == 0 ]] || run locomo "$results/locomo" "$locomo" ${audit:+--audit "$audit"} "$@"
}

if [[ $mode == judged ]]; then
    set -- --learn --judge --resume "$@"
    if [[ " $* " != *" --yes "* && " $* " != *" --dry-run "* ]]; then
        # One question for both benchmarks, so that nobody has to wait for the second.
        run_longmemeval_and_locomo "$@" --dry-run
        if [[ ${#runs[@]} != 0 ]]; then
            read -r -p "Send the data to these models? [y/N] " reply || true
            [[ $reply == [yY] || $reply == [yY][eE][sS] ]] || { echo "nothing was sent; answer y, or pass --yes" >&2; exit 2; }
            set -- "$@" --yes
        fi
    fi
fi

run_longmemeval_and_locomo "$@"
[[ ${RUN_BEAM:-1} == 0 || $mode == judged ]] ||
    run beam "${BEAM_OUTPUT_DIR:-$results/beam}" "$beam" "${whole[@]}" \
        --result-file-name "${BEAM_RESULT_FILE_NAME:-engram_answers.json}" ${BEAM_TIER:+--tier "$BEAM_TIER"} "$@"

if [[ $mode == retrieval ]]; then
    [[ ${RUN_BEAM:-1} == 0 ]] || run beam "$results/beam-500k" "$beam_500k" "${whole[@]}" --context-tokens none "$@"
    [[ ${RUN_MINILM:-1} == 0 ]] || run_minilm "$@"
    [[ ${RUN_RERANKER:-1} == 0 ]] || run_reranker "$@"
    [[ ${RUN_SPEED:-1} == 0 ]] || run_speed
fi

if [[ ${#runs[@]} == 0 ]]; then
    echo "nothing was run: run \`make data\`, or set DATA_DIR, or LONGMEMEVAL_DATASET, LOCOMO_DATASET, BEAM_DATASET" >&2
    exit 2
fi
[[ $mode != retrieval ]] || "$python" -m benchmarks.quality.summary "${runs[@]}" ${keep:+--keep "$keep"}
exit "$status"
