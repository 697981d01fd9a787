//! The order into which LuaJIT's `table.sort` puts elements, those with equal keys too: programs that used to
//! sort with a function of their own keep their results. After `auxsort` in `lib_table.c`.

/// Places of the keys, which count from 0, in ascending order; `None` where LuaJIT finds that keys contradict
/// each other, as those that are no numbers do.
pub(super) fn order(keys: &[f64]) -> Option<Vec<u32>> {
    let mut items: Vec<(f64, u32)> = keys.iter().copied().zip(0..).collect();
    if !items.is_empty() {
        sort(&mut items, 0, keys.len() - 1)?;
    }
    Some(items.into_iter().map(|(_, place)| place).collect())
}

fn sort(a: &mut [(f64, u32)], mut low: usize, mut high: usize) -> Option<()> {
    while low < high {
        if a[high].0 < a[low].0 {
            a.swap(low, high);
        }
        if high - low == 1 {
            break;
        }
        // LuaJIT counts from 1, which decides the middle of an even number.
        let middle = (low + high + 2) / 2 - 1;
        if a[middle].0 < a[low].0 {
            a.swap(middle, low);
        } else if a[high].0 < a[middle].0 {
            a.swap(middle, high);
        }
        if high - low == 2 {
            break;
        }
        let pivot = a[middle].0;
        a.swap(middle, high - 1);
        let (mut i, mut j) = (low, high - 1);
        loop {
            i += 1;
            while a[i].0 < pivot {
                if i >= high {
                    return None;
                }
                i += 1;
            }
            j -= 1;
            while pivot < a[j].0 {
                if j <= low {
                    return None;
                }
                j -= 1;
            }
            if j < i {
                break;
            }
            a.swap(i, j);
        }
        a.swap(high - 1, i);
        // The smaller part first, so that calls nest only as deep as the logarithm.
        if i - low < high - i {
            if i > low {
                sort(a, low, i - 1)?;
            }
            low = i + 1;
        } else {
            sort(a, i + 1, high)?;
            high = i - 1;
        }
    }
    Some(())
}
