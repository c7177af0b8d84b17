//! Ends the process with a message on a processor that lacks the instructions which the binary was compiled for (x86-64-v3 and PCLMULQDQ).
//!
//! Any compiled function may use those instructions, including the constructors of RocksDB and the allocator, which run before `main`. So the check is
//! written in assembly, and the C library runs it first, from `.preinit_array`.
#![cfg(all(target_os = "linux", target_arch = "x86_64", target_feature = "avx2"))]
#![allow(unsafe_code)]

/// CPUID leaf 1, ECX: SSE3, PCLMULQDQ, SSSE3, FMA, CMPXCHG16B, SSE4.1, SSE4.2, MOVBE, POPCNT, XSAVE, OSXSAVE, AVX, F16C.
const BASIC_FEATURES: u32 = mask(&[0, 1, 9, 12, 13, 19, 20, 22, 23, 26, 27, 28, 29]);
/// CPUID leaf 7, EBX: BMI1, AVX2, BMI2.
const STRUCTURED_FEATURES: u32 = mask(&[3, 5, 8]);
/// CPUID leaf 0x8000_0001, ECX: LZCNT.
const EXTENDED_FEATURES: u32 = mask(&[5]);
/// XCR0: the kernel saves the SSE and AVX registers.
const SAVED_REGISTERS: u32 = mask(&[1, 2]);

const TEXT: &[u8] =
    b"meridian: this processor lacks AVX2 or another instruction of x86-64-v3, which this binary needs. In a virtual machine, \
    choose the host's CPU model; otherwise build Meridian from source with RUSTFLAGS=-Ctarget-cpu=native\n";
static MESSAGE: [u8; TEXT.len()] = *TEXT.first_chunk().unwrap();

const fn mask(bits: &[u32]) -> u32 {
    match bits {
        [] => 0,
        [bit, rest @ ..] => 1 << *bit | mask(rest),
    }
}

#[used]
#[unsafe(link_section = ".preinit_array")]
static RUN_FIRST: extern "C" fn() = check;

// SAFETY: the function follows the C calling convention (it restores RBX), and its system calls only read `MESSAGE`.
#[unsafe(naked)]
extern "C" fn check() {
    std::arch::naked_asm!(
        "push rbx",
        "xor eax, eax",
        "cpuid",
        "cmp eax, 7",
        "jb 2f",
        "mov eax, 1",
        "cpuid",
        "not ecx",
        "test ecx, {basic}",
        "jnz 2f",
        "mov eax, 7",
        "xor ecx, ecx",
        "cpuid",
        "not ebx",
        "test ebx, {structured}",
        "jnz 2f",
        "mov eax, 0x80000001",
        "cpuid",
        "not ecx",
        "test ecx, {extended}",
        "jnz 2f",
        "xor ecx, ecx",
        "xgetbv",
        "not eax",
        "test eax, {saved}",
        "jnz 2f",
        "pop rbx",
        "ret",
        // write(2, MESSAGE, length), then exit_group(1).
        "2:",
        "mov eax, {write}",
        "mov edi, 2",
        "lea rsi, [rip + {message}]",
        "mov edx, {length}",
        "syscall",
        "mov eax, {exit}",
        "mov edi, 1",
        "syscall",
        "ud2",
        basic = const BASIC_FEATURES,
        structured = const STRUCTURED_FEATURES,
        extended = const EXTENDED_FEATURES,
        saved = const SAVED_REGISTERS,
        message = sym MESSAGE,
        length = const TEXT.len(),
        write = const libc::SYS_write,
        exit = const libc::SYS_exit_group,
    )
}
