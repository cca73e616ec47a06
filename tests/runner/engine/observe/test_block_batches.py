"""A query that is slower than the blocks still reads every height that bounds a reorg."""

from runner.engine.observe.block_batches import BlockBatches


def advanced(tips):
    batches = BlockBatches()
    for tip in tips:
        batches.saw_tip(tip)
        heights = batches.next_heights(6)
    return batches, heights


def test_a_batch_repeats_the_heights_that_have_no_response_yet():
    batches, heights = advanced(range(2, 7))
    assert sorted(heights) == [1, 2, 3, 4, 5, 6]
    batches.saw_responses(heights)
    assert batches.next_heights(6) == []


def test_the_blocks_from_before_the_run_are_requested_until_they_have_a_response():
    batches, first = advanced([20])
    assert batches.next_heights(6) == first == [20, 19, 18, 17, 16, 15]
    batches.saw_responses(first)
    assert batches.next_heights(6) == batches.next_heights(6) == [8]
    batches.saw_responses([8])
    assert batches.next_heights(6) == []


def test_the_unread_neighbours_of_a_replaced_block_are_read_next():
    batches, heights = advanced(range(2, 7))
    batches.saw_responses(heights)
    batches.saw_replaced([3], just_read=[4])
    assert batches.next_heights(6) == [2]
